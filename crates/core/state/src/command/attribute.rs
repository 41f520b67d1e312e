//! Commands for custom instance attributes.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Attribute, ClusterName, InstanceId};

/// Sets custom attributes atomically, overwriting existing values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutAttributes {
    /// The cluster.
    pub cluster: ClusterName,
    /// Instances, each with an attribute.
    pub attributes: Vec<(InstanceId, Attribute)>,
}

/// Removes custom attributes atomically. Missing attributes are ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteAttributes {
    /// The cluster.
    pub cluster: ClusterName,
    /// Instances, each with the name of an attribute.
    pub attributes: Vec<(InstanceId, String)>,
}
