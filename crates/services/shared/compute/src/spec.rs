//! Validates and authorizes the settings of launch templates and launch configurations, whose common members have
//! the same names.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Blob;
use barque_service_kit::{Access, Caller, Error, Sealed, View};
use serde_json::Value;

use crate::LaunchSpec;

/// EC2's limit on decoded user data.
const USER_DATA_BYTES_MAX: usize = 16_384;
/// Limit on the other members as JSON, because every instance stores a copy.
const SETTINGS_BYTES_MAX: usize = 16_384;

/// Returns the name of the instance profile in `settings`, which give it by name or ARN.
fn instance_profile(settings: &Value) -> &str {
    let profile = &settings["IamInstanceProfile"];
    let mut references = [profile, &profile["Arn"], &profile["Name"]].into_iter().filter_map(Value::as_str);
    references.find(|text| !text.is_empty()).and_then(|text| text.rsplit('/').next()).unwrap_or_default()
}

fn role_of(view: &View<'_>, profile: &str) -> Option<String> {
    let master = view.master()?;
    view.with_state(|state| master.instance_profile_role_arn(state, profile).ok())?
}

fn pass_role(view: &View<'_>, profile: &str) -> Option<Access> {
    let any = view.scope().global_arn("iam", "role/*");
    (!profile.is_empty()).then(|| {
        let role = Access::on(role_of(view, profile).unwrap_or_else(|| any.clone())).shown_as(any);
        role.action("iam:PassRole").key("iam:PassedToService", "ec2.amazonaws.com")
    })
}

/// Returns the permissions for storing `settings`, in addition to that of the operation.
#[must_use]
pub fn settings_access(view: &View<'_>, settings: &Value) -> Vec<Access> {
    let has_user_data = settings["UserData"].as_str().is_some_and(|text| !text.is_empty());
    let join = has_user_data.then(|| Access::default().action("ecs:RegisterContainerInstance"));
    pass_role(view, instance_profile(settings)).into_iter().chain(join).collect()
}

/// Returns the user data in a row's secret value, in base64.
///
/// # Errors
///
/// Returns an error if this master cannot decrypt it.
pub fn user_data(view: &View<'_>, secret: Option<&Sealed>) -> Result<Option<String>, Error> {
    let bytes = secret.map(|secret| view.open(secret)).transpose()?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

impl LaunchSpec {
    /// Validates the members of a request. Returns them without the user data, and the user data in base64.
    ///
    /// # Errors
    ///
    /// Returns a validation error for malformed or oversized user data, or an instance profile without a role.
    pub fn parse(
        view: &View<'_>,
        caller: &Caller,
        mut settings: Value,
    ) -> Result<(Self, Option<String>), Error> {
        let user_data = settings.as_object_mut().and_then(|members| members.remove("UserData"));
        let user_data = user_data.as_ref().and_then(Value::as_str).filter(|text| !text.is_empty());
        match user_data.map(Blob::from_base64) {
            Some(None) => return Err(Error::invalid("Invalid BASE64 encoding of user data.")),
            Some(Some(data)) if data.0.len() > USER_DATA_BYTES_MAX => {
                return Err(Error::invalid(format!("User data is limited to {USER_DATA_BYTES_MAX} bytes.")));
            }
            Some(Some(_)) | None => {}
        }
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        if ["Arn", "Name"].iter().all(|member| !text(&settings["IamInstanceProfile"][member]).is_empty()) {
            return Err(Error::invalid("Specify either the Arn or the Name of the IamInstanceProfile."));
        }
        let spec = Self {
            image_id: text(&settings["ImageId"]),
            instance_type: text(&settings["InstanceType"]),
            instance_profile: instance_profile(&settings).to_owned(),
            settings: settings.to_string(),
            is_user_data_trusted: view
                .master()
                .is_some_and(|master| master.is_administrator(&caller.principal)),
        };
        if spec.settings.len() > SETTINGS_BYTES_MAX {
            return Err(Error::invalid(format!(
                "The launch settings are limited to {SETTINGS_BYTES_MAX} bytes."
            )));
        }
        if !spec.instance_profile.is_empty() && role_of(view, &spec.instance_profile).is_none() {
            let name = shorten(&spec.instance_profile);
            return Err(Error::invalid(format!(
                "The instance profile '{name}' does not exist or has no role."
            )));
        }
        Ok((spec, user_data.map(str::to_owned)))
    }

    /// Returns the members of the request other than the user data, as an object.
    #[must_use]
    pub fn to_json(&self) -> Value {
        Value::Object(serde_json::from_str(&self.settings).unwrap_or_default())
    }

    /// Returns the permission to launch instances with the instance profile, if there is one.
    #[must_use]
    pub fn pass_role(&self, view: &View<'_>) -> Option<Access> {
        pass_role(view, &self.instance_profile)
    }
}
