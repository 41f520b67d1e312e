//! ECS account settings, per principal, with the root user's as defaults.
//!
//! A value that this installation cannot honour is rejected with a reason. A value that is trivially
//! satisfied is accepted: tasks are never retired here, so any retirement wait period is honoured.
//! `containerInsights` only supplies the setting of new clusters, and accepts the same values.

use crate::error::Invalid;
use crate::status::wire_enum;
use alloc::format;
use alloc::string::String;

wire_enum!(
    /// The `name` of an account setting. Variants are in listing order.
    AccountSettingName {
        /// Whether tasks may use more network interfaces than their host has.
        AwsvpcTrunking = "awsvpcTrunking",
        /// Container Insights default for new clusters.
        ContainerInsights = "containerInsights",
        /// ARN format of container instances.
        ContainerInstanceLongArnFormat = "containerInstanceLongArnFormat",
        /// Container behaviour when the log driver falls behind.
        DefaultLogDriverMode = "defaultLogDriverMode",
        /// Whether tasks are retired only during event windows.
        FargateEventWindows = "fargateEventWindows",
        /// Whether cryptography complies with FIPS 140.
        FargateFipsMode = "fargateFIPSMode",
        /// Days to wait before tasks are retired.
        FargateTaskRetirementWaitPeriod = "fargateTaskRetirementWaitPeriod",
        /// Whether GuardDuty monitors containers.
        GuardDutyActivate = "guardDutyActivate",
        /// ARN format of services.
        ServiceLongArnFormat = "serviceLongArnFormat",
        /// Whether tagging on creation requires its own permission.
        TagResourceAuthorization = "tagResourceAuthorization",
        /// ARN format of tasks.
        TaskLongArnFormat = "taskLongArnFormat",
    }
);

/// An explicitly set account setting.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountSetting {
    /// Setting name.
    pub name: AccountSettingName,
    /// ARN of the principal. The root user's settings are the default for all principals.
    pub principal: String,
    /// The value.
    pub value: String,
}

/// ECS's error message for disabling long ARNs, the only format that this installation supports.
const LONG_ARNS: &str = "You can no longer disable Long Arn settings";

impl AccountSettingName {
    /// Returns the value that applies if the setting is unset.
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

    /// Returns whether only AWS can change the setting.
    #[must_use]
    pub fn is_managed(self) -> bool {
        self == Self::GuardDutyActivate
    }

    /// Checks a requested value.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the value is unknown or unsupported.
    pub fn check(self, value: &str) -> Result<(), Invalid> {
        let reason = match (self, value) {
            (Self::GuardDutyActivate, _) => "It cannot be changed by callers.",
            (
                Self::ServiceLongArnFormat | Self::TaskLongArnFormat | Self::ContainerInstanceLongArnFormat,
                "disabled",
            ) => return Err(Invalid::parameter(LONG_ARNS)),
            (Self::FargateFipsMode, "enabled") => "This server does not use FIPS 140 validated cryptography.",
            (Self::DefaultLogDriverMode, "blocking") => {
                "Set `mode` in the log configuration of each container that should block."
            }
            (Self::ServiceLongArnFormat | Self::TaskLongArnFormat, "enabled")
            | (Self::ContainerInstanceLongArnFormat, "enabled")
            | (Self::ContainerInsights, "disabled" | "enabled" | "enhanced")
            | (Self::FargateFipsMode, "disabled")
            | (Self::AwsvpcTrunking | Self::FargateEventWindows, "enabled" | "disabled")
            | (Self::TagResourceAuthorization, "on" | "off")
            | (Self::FargateTaskRetirementWaitPeriod, "0" | "7" | "14")
            | (Self::DefaultLogDriverMode, "non-blocking") => return Ok(()),
            _ => "The value is not valid for this setting.",
        };
        Err(Invalid::parameter(format!("Account setting {self} cannot be '{value}'. {reason}")))
    }
}
