//! Container instance commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::device::Device;
use barque_model::{Attribute, ClusterName, InstanceId, InstanceStatus, Port, Resources, Verbatim};

/// Registers an agent's host, creating or updating the instance and marking it connected.
///
/// An instance never moves to another cluster, and a deregistered one registers as new. Custom attributes
/// apply only on the first registration; as in ECS, later changes use [`PutAttributes`](super::PutAttributes)
/// and [`DeleteAttributes`](super::DeleteAttributes).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterInstance {
    /// Instance ID, generated at the first registration and persisted by the agent.
    pub id: InstanceId,
    /// The cluster, which must be active.
    pub cluster: ClusterName,
    /// Host name.
    pub name: String,
    /// Total resources.
    pub registered: Resources,
    /// Ports that tasks may not use.
    pub reserved_ports: Vec<Port>,
    /// Devices, such as GPUs. Duplicates are ignored.
    pub devices: Vec<Device>,
    /// Attributes; the built-in ones replace the existing built-in ones. For duplicate names, the first wins.
    pub attributes: Vec<Attribute>,
    /// Version of the agent.
    pub agent_version: String,
    /// Version of the container runtime.
    pub runtime_version: String,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
}

/// Sets an instance to ACTIVE or DRAINING.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetInstanceStatus {
    /// The cluster.
    pub cluster: ClusterName,
    /// The instance.
    pub instance: InstanceId,
    /// ACTIVE or DRAINING; other values are rejected.
    pub status: InstanceStatus,
}

/// Records which agents are connected. Unknown instances are ignored, because they may have been deregistered
/// in the meantime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetInstancesConnected {
    /// Instances and whether their agent has a live session.
    pub changes: Vec<(InstanceId, bool)>,
}

/// Deregisters an instance, which remains describable as INACTIVE for an hour. With `force`, its tasks become
/// STOPPED immediately, because no agent will report on them again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeregisterInstance {
    /// The cluster.
    pub cluster: ClusterName,
    /// The instance.
    pub instance: InstanceId,
    /// Deregister even if the instance has tasks.
    pub force: bool,
}
