//! What a machine driver needs to launch one machine of an Auto Scaling group.

use barque_model::{Resources, Tag, Timestamp};
use std::fmt;

/// A machine to launch. Its agent must register under [`Launch::name`], in the group of the order.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Launch {
    /// The EC2 instance ID. A driver launches at most one machine per name.
    pub name: String,
    /// The availability zone.
    pub zone: String,
    /// The subnet's ID; empty if the group has only zones.
    pub subnet: String,
    /// The name of the launch template or launch configuration.
    pub template: String,
    /// The version of the launch template; 0 for a launch configuration.
    pub template_version: u64,
    /// The image ID, which the driver interprets.
    pub image_id: String,
    /// The instance type, which the driver interprets.
    pub instance_type: String,
    /// The size of the instance type on EC2, if Barque knows it.
    pub size: Option<Resources>,
    /// The members of the template or configuration other than the user data, as a JSON object in AWS's format.
    pub settings: String,
    /// The group's `MixedInstancesPolicy`, as a JSON object in AWS's format.
    pub mixed_instances: Option<String>,
    /// The decoded user data.
    pub user_data: Vec<u8>,
    /// Whether an administrator wrote the user data.
    pub is_user_data_trusted: bool,
    /// The name of the instance profile; empty if there is none.
    pub instance_profile: String,
    /// Credentials of the instance profile's role, for the user data.
    pub credentials: Option<Credentials>,
    /// The tags of the instance.
    pub tags: Vec<Tag>,
}

impl fmt::Debug for Launch {
    /// Omits the user data and the credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Launch").field("name", &self.name).field("zone", &self.zone).finish_non_exhaustive()
    }
}

/// Temporary credentials of a role.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The access key ID.
    pub access_key_id: String,
    /// The secret access key.
    pub secret_access_key: String,
    /// The session token.
    pub session_token: String,
    /// The expiry time.
    pub expires_at: Timestamp,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}
