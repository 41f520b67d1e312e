//! Account settings: what ECS lets each principal, and the root user for all others, choose.
//!
//! A value that this installation could not honour is refused with the reason. A value whose wish is granted anyway is
//! kept: nobody retires tasks here, so every period to wait for that is kept to.

use crate::error::Invalid;
use crate::status::wire_enum;
use alloc::format;
use alloc::string::String;

wire_enum!(
    /// `name` of an account setting, in the order in which they are listed.
    AccountSettingName {
        /// Whether containers may have more network interfaces than their machine.
        AwsvpcTrunking = "awsvpcTrunking",
        /// What new clusters collect.
        ContainerInsights = "containerInsights",
        /// The format of container instances' ARNs.
        ContainerInstanceLongArnFormat = "containerInstanceLongArnFormat",
        /// What containers do when their log driver is behind.
        DefaultLogDriverMode = "defaultLogDriverMode",
        /// Whether tasks are retired in windows only.
        FargateEventWindows = "fargateEventWindows",
        /// Whether cryptography keeps to FIPS 140.
        FargateFipsMode = "fargateFIPSMode",
        /// Days to wait before tasks are retired.
        FargateTaskRetirementWaitPeriod = "fargateTaskRetirementWaitPeriod",
        /// Whether a scanner of AWS looks into containers.
        GuardDutyActivate = "guardDutyActivate",
        /// The format of services' ARNs.
        ServiceLongArnFormat = "serviceLongArnFormat",
        /// Whether tags need a permission of their own when something is created.
        TagResourceAuthorization = "tagResourceAuthorization",
        /// The format of tasks' ARNs.
        TaskLongArnFormat = "taskLongArnFormat",
    }
);

/// A setting that somebody has set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountSetting {
    /// Which one.
    pub name: AccountSettingName,
    /// Whom it concerns: an ARN. The root user stands for all who have set nothing themselves.
    pub principal: String,
    /// Its value.
    pub value: String,
}

/// What the only ARNs of this installation mean for the settings of their format, in ECS's words.
const LONG_ARNS: &str = "You can no longer disable Long Arn settings";

impl AccountSettingName {
    /// What is in force where nobody has set anything.
    #[must_use]
    pub const fn default_value(self) -> &'static str {
        match self {
            Self::ServiceLongArnFormat | Self::TaskLongArnFormat | Self::ContainerInstanceLongArnFormat => {
                "enabled"
            }
            Self::AwsvpcTrunking
            | Self::ContainerInsights
            | Self::FargateFipsMode
            | Self::FargateEventWindows => "disabled",
            Self::TagResourceAuthorization | Self::GuardDutyActivate => "off",
            Self::FargateTaskRetirementWaitPeriod => "7",
            Self::DefaultLogDriverMode => "non-blocking",
        }
    }

    /// Whether AWS sets it and nobody else.
    #[must_use]
    pub fn is_managed(self) -> bool {
        self == Self::GuardDutyActivate
    }

    /// Checks a value that somebody wishes.
    ///
    /// # Errors
    /// `InvalidParameterException` if the setting has no such value, or if nothing here could honour it.
    pub fn check(self, value: &str) -> Result<(), Invalid> {
        let refused = match (self, value) {
            (Self::GuardDutyActivate, _) => "It cannot be changed by callers.",
            (
                Self::ServiceLongArnFormat | Self::TaskLongArnFormat | Self::ContainerInstanceLongArnFormat,
                "disabled",
            ) => return Err(Invalid::parameter(LONG_ARNS)),
            (Self::ContainerInsights, "enabled" | "enhanced") => "This server collects no metrics.",
            (Self::FargateFipsMode, "enabled") => "This server has no cryptography that keeps to FIPS 140.",
            (Self::DefaultLogDriverMode, "blocking") => {
                "Say `mode` in the log configurations of the containers that should block."
            }
            (Self::ServiceLongArnFormat | Self::TaskLongArnFormat, "enabled")
            | (Self::ContainerInstanceLongArnFormat, "enabled")
            | (Self::ContainerInsights | Self::FargateFipsMode, "disabled")
            | (Self::AwsvpcTrunking | Self::FargateEventWindows, "enabled" | "disabled")
            | (Self::TagResourceAuthorization, "on" | "off")
            | (Self::FargateTaskRetirementWaitPeriod, "0" | "7" | "14")
            | (Self::DefaultLogDriverMode, "non-blocking") => return Ok(()),
            _ => "It has no such value.",
        };
        Err(Invalid::parameter(format!("Account setting {self} cannot be '{value}'. {refused}")))
    }
}
