//! Commands about users and their access keys.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{PolicyName, Tag, UserName};

/// Creates a user, who may do nothing yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateUser {
    /// His name.
    pub name: UserName,
    /// His id, drawn by the proposer.
    pub id: String,
    /// His tags.
    pub tags: Vec<Tag>,
}

/// Deletes a user with his keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteUser {
    /// His name.
    pub name: UserName,
}

/// Gives and takes policies. One that is both is taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeUserPolicies {
    /// Whose.
    pub user: UserName,
    /// Policies to give; those that he has are passed over.
    pub attached: Vec<PolicyName>,
    /// Policies to take; those that he has not are passed over.
    pub detached: Vec<PolicyName>,
}

/// Gives a user one more access key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateAccessKey {
    /// Whose.
    pub user: UserName,
    /// Its id, drawn by the proposer.
    pub id: String,
    /// Its secret, encrypted by the proposer.
    pub sealed_secret: Vec<u8>,
}

/// Lets an access key be used, or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAccessKeyStatus {
    /// Its id.
    pub id: String,
    /// Whether it may be used.
    pub is_active: bool,
}

/// Deletes an access key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteAccessKey {
    /// Its id.
    pub id: String,
}
