//! Refusals about users, their keys and policies.

use alloc::string::String;
use barque_model::{PolicyName, UserName, limits};
use core::fmt;

/// Why users, keys or policies stay as they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessRejection {
    /// No such user.
    UserNotFound(UserName),
    /// A user of this name exists.
    UserExists(UserName),
    /// The user has as many access keys as he may.
    TooManyKeys(UserName),
    /// The user would have more policies than he may.
    TooManyPolicies(UserName),
    /// No such access key.
    KeyNotFound(String),
    /// No such policy.
    PolicyNotFound(PolicyName),
    /// A user has the policy.
    PolicyInUse(PolicyName, UserName),
}

impl fmt::Display for AccessRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UserNotFound(name) => write!(f, "There is no user {name}."),
            Self::UserExists(name) => write!(f, "User {name} exists already."),
            Self::TooManyKeys(name) => {
                let count_max = limits::ACCESS_KEYS_PER_USER_MAX;
                write!(f, "User {name} has {count_max} access keys, and cannot have more: delete one first.")
            }
            Self::TooManyPolicies(name) => {
                write!(f, "User {name} can have at most {} policies.", limits::POLICIES_PER_USER_MAX)
            }
            Self::KeyNotFound(id) => write!(f, "There is no access key {id}."),
            Self::PolicyNotFound(name) => write!(f, "There is no policy {name}."),
            Self::PolicyInUse(name, user) => {
                write!(f, "User {user} has the policy {name}: detach it before you delete it.")
            }
        }
    }
}
