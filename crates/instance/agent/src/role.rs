//! Statically configured credentials for task roles and execution roles.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The wildcard that matches any role without its own entry.
pub(crate) const ANY_ROLE: &str = "*";

/// Static credentials for a task role.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoleCredentials {
    /// The access key ID.
    pub access_key_id: String,
    /// The secret access key.
    pub secret_access_key: String,
    /// The session token; may be empty.
    #[serde(default)]
    pub session_token: String,
}

impl fmt::Debug for RoleCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleCredentials").field("access_key_id", &self.access_key_id).finish_non_exhaustive()
    }
}

/// Returns the static credentials for a role ARN. The wildcard does not apply to the tasks of the Fargate pool.
pub(crate) fn static_credentials<'a>(
    roles: &'a BTreeMap<String, RoleCredentials>,
    role: &str,
    is_pool_task: bool,
) -> Option<&'a RoleCredentials> {
    if role.is_empty() {
        None
    } else {
        roles.get(role).or_else(|| roles.get(ANY_ROLE).filter(|_| !is_pool_task))
    }
}
