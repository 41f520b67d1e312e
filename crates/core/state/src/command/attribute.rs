//! Commands about custom attributes of instances.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Attribute, ClusterName, InstanceId};

/// Sets custom attributes: all or none. One that exists gets the new value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutAttributes {
    /// The cluster of all instances.
    pub cluster: ClusterName,
    /// Instances, each with an attribute.
    pub attributes: Vec<(InstanceId, Attribute)>,
}

/// Removes custom attributes: all or none. One that is not there is passed over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteAttributes {
    /// The cluster of all instances.
    pub cluster: ClusterName,
    /// Instances, each with the name of an attribute.
    pub attributes: Vec<(InstanceId, String)>,
}
