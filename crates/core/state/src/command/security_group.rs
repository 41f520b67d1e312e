//! Commands about security groups.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{SecurityGroupId, SecurityGroupRule};

/// Makes a security group. It lets its tasks reach everybody, and nobody reach them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateSecurityGroup {
    /// Its name; its id follows from it.
    pub name: String,
    /// What it is for.
    pub description: String,
}

/// Changes what a security group allows, all of it or nothing. Refused where a task of the group is on an instance that could
/// not keep from it what is not allowed any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSecurityGroupRules {
    /// The group.
    pub group: SecurityGroupId,
    /// Rules to add. None of them may be there.
    pub allowed: Vec<SecurityGroupRule>,
    /// Rules to take away. All of them must be there.
    pub revoked: Vec<SecurityGroupRule>,
}

/// Deletes a security group. Refused while a task, a service or a rule of another group names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeleteSecurityGroup {
    /// The group.
    pub group: SecurityGroupId,
}
