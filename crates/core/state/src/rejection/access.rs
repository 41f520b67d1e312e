//! Rejections concerning users, access keys and policies.

use alloc::string::String;
use barque_model::{PolicyName, UserName, limits};
use core::fmt;

/// Why a command on users, access keys or policies was rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessRejection {
    /// No such user.
    UserNotFound(UserName),
    /// A user of this name exists.
    UserExists(UserName),
    /// The user has reached the access key limit.
    TooManyKeys(UserName),
    /// The user would exceed the policy limit.
    TooManyPolicies(UserName),
    /// No such access key.
    KeyNotFound(String),
    /// No such policy.
    PolicyNotFound(PolicyName),
    /// The policy is attached to a user.
    PolicyInUse(PolicyName, UserName),
}

impl fmt::Display for AccessRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UserNotFound(name) => write!(f, "The user {name} does not exist."),
            Self::UserExists(name) => write!(f, "User {name} already exists."),
            Self::TooManyKeys(name) => {
                let count_max = limits::ACCESS_KEYS_PER_USER_MAX;
                write!(f, "User {name} has {count_max} access keys, and cannot have more: delete one first.")
            }
            Self::TooManyPolicies(name) => {
                write!(f, "User {name} can have at most {} policies.", limits::POLICIES_PER_USER_MAX)
            }
            Self::KeyNotFound(id) => write!(f, "The access key {id} does not exist."),
            Self::PolicyNotFound(name) => write!(f, "The policy {name} does not exist."),
            Self::PolicyInUse(name, user) => {
                write!(f, "User {user} has the policy {name}: detach it before you delete it.")
            }
        }
    }
}
