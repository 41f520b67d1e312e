//! Credentials for image registries.

use std::fmt;

/// A user of a registry.
#[derive(Clone, PartialEq, Eq)]
pub struct RegistryCredentials {
    /// The user's name.
    pub user: String,
    /// The password, or a token that stands for it.
    pub password: String,
}

impl fmt::Debug for RegistryCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryCredentials").field("user", &self.user).finish_non_exhaustive()
    }
}

/// What to do about a registry that refuses; `user` is whom it was asked as.
#[must_use]
pub fn advice(user: Option<&str>) -> String {
    match user {
        Some(user) => format!("the password of \"{user}\" may be wrong, or this user may not pull it"),
        None => "it may not exist or needs credentials, which the container's `repositoryCredentials` or the agent's \
                 `[registries]` give"
            .to_owned(),
    }
}
