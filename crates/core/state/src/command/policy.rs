//! Commands about policies.

use alloc::string::String;
use barque_model::PolicyName;

/// Puts a document under a name, in the place of the one that was there. Its users have it from then on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutPolicy {
    /// The name.
    pub name: PolicyName,
    /// JSON that somebody has found to be a policy.
    pub document: String,
}

/// Deletes a policy that no user has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletePolicy {
    /// Its name.
    pub name: PolicyName,
}
