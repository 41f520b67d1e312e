//! Commands about container instances.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::device::Device;
use barque_model::{Attribute, ClusterName, InstanceId, InstanceStatus, Port, Resources};

/// An agent describes its machine: creates the instance, or brings an existing one up to date. Either way the instance
/// is connected afterwards. An instance never moves to another cluster. One that was deregistered is not remembered: it
/// comes back as a new one. Custom attributes count only the first time: from then on they are changed by
/// [`PutAttributes`](super::PutAttributes) and [`DeleteAttributes`](super::DeleteAttributes), as in ECS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterInstance {
    /// Its id, drawn at its first registration and kept by the agent.
    pub id: InstanceId,
    /// Its cluster, which must be active.
    pub cluster: ClusterName,
    /// Name of the machine.
    pub name: String,
    /// What it has in total.
    pub registered: Resources,
    /// Ports that tasks may not take.
    pub reserved_ports: Vec<Port>,
    /// Its GPUs and the like; of several of one kind and id the first counts.
    pub devices: Vec<Device>,
    /// Attributes; the built-in ones replace those it had. Of several of one name the first counts.
    pub attributes: Vec<Attribute>,
    /// Version of the agent.
    pub agent_version: String,
    /// Version of the container runtime.
    pub runtime_version: String,
}

/// Makes an instance ACTIVE or DRAINING.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetInstanceStatus {
    /// Its cluster.
    pub cluster: ClusterName,
    /// Which one.
    pub instance: InstanceId,
    /// ACTIVE or DRAINING; anything else is refused.
    pub status: InstanceStatus,
}

/// Records which agents are connected. Unknown instances are passed over: they may have been deregistered meanwhile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetInstancesConnected {
    /// Instances and whether a session of their agent is alive.
    pub changes: Vec<(InstanceId, bool)>,
}

/// Takes an instance out of everything but descriptions: for an hour those show it INACTIVE, as the answer does. With force its
/// tasks become STOPPED at once, as nobody will report them any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeregisterInstance {
    /// Its cluster.
    pub cluster: ClusterName,
    /// Which one.
    pub instance: InstanceId,
    /// Even with tasks.
    pub force: bool,
}
