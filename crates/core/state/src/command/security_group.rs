//! Security group commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{SecurityGroupId, SecurityGroupRule};

/// Creates a security group that allows all egress and no ingress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateSecurityGroup {
    /// Name, from which the ID is derived.
    pub name: String,
    /// User-supplied description of the group.
    pub description: String,
}

/// Changes a security group's rules atomically. Rejected if a task of the group is on an instance that could
/// not enforce the result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSecurityGroupRules {
    /// The group.
    pub group: SecurityGroupId,
    /// Rules to add; none may exist yet.
    pub allowed: Vec<SecurityGroupRule>,
    /// Rules to remove; all must exist.
    pub revoked: Vec<SecurityGroupRule>,
}

/// Deletes a security group. Rejected while a task, a service or another group's rule refers to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeleteSecurityGroup {
    /// The group.
    pub group: SecurityGroupId,
}
