//! Statically configured credentials for task roles and execution roles.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The role that stands for all that are not named.
pub(crate) const ANY_ROLE: &str = "*";

/// A key that tasks of a role sign with.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoleCredentials {
    /// The access key.
    pub access_key_id: String,
    /// Its secret.
    pub secret_access_key: String,
    /// The session token that goes with them; may be empty.
    #[serde(default)]
    pub session_token: String,
}

impl fmt::Debug for RoleCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleCredentials").field("access_key_id", &self.access_key_id).finish_non_exhaustive()
    }
}

/// What is configured for a role, by its ARN.
pub(crate) fn of_role<'a>(
    roles: &'a BTreeMap<String, RoleCredentials>,
    role: &str,
) -> Option<&'a RoleCredentials> {
    if role.is_empty() { None } else { roles.get(role).or_else(|| roles.get(ANY_ROLE)) }
}
