//! Credentials for image registries.

use std::fmt;

/// Credentials for a registry.
#[derive(Clone, PartialEq, Eq)]
pub struct RegistryCredentials {
    /// The user name.
    pub user: String,
    /// The password or access token.
    pub password: String,
}

impl fmt::Debug for RegistryCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryCredentials").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Returns a hint for a request that the registry denied. `user` is the user that the request authenticated
/// as, if any.
#[must_use]
pub fn access_denied_hint(user: Option<&str>) -> String {
    match user {
        Some(user) => format!("the password of \"{user}\" may be wrong, or this user may not pull it"),
        None => "the image does not exist or needs credentials; set the container's `repositoryCredentials` \
         or the agent's `[registries]`"
            .to_owned(),
    }
}
