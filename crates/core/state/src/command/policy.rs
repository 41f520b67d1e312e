//! Policy commands.

use alloc::string::String;
use barque_model::PolicyName;

/// Creates or replaces a policy. The new document takes effect for all users that it is attached to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutPolicy {
    /// The name.
    pub name: PolicyName,
    /// Policy document, JSON, already validated by the proposer.
    pub document: String,
}

/// Deletes a policy that is not attached to any user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletePolicy {
    /// The name.
    pub name: PolicyName,
}
