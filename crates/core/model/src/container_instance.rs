//! Container instances: the machines that run tasks.

use crate::attribute::Attribute;
use crate::device::Device;
use crate::id::{ClusterName, InstanceId};
use crate::resource::{Port, Resources};
use crate::status::InstanceStatus;
use crate::tag::Tag;
use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;

/// A machine with an agent, registered into one cluster for its life.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerInstance {
    /// Its id.
    pub id: InstanceId,
    /// Its cluster; it never changes.
    pub cluster: ClusterName,
    /// Name of the machine as its agent says (`ec2InstanceId` on the AWS wire).
    pub name: String,
    /// ACTIVE, DRAINING, DEREGISTERING or INACTIVE.
    pub status: InstanceStatus,
    /// Whether a session of its agent is alive somewhere.
    pub connected: bool,
    /// Since when `connected` is what it is.
    pub connectivity_changed_at: Timestamp,
    /// What it has in total.
    pub registered: Resources,
    /// Ports that tasks may not take (22, the agent's own and so on).
    pub reserved_ports: Vec<Port>,
    /// Its GPUs and the like, in order.
    pub devices: Vec<Device>,
    /// Attributes in order of their names, built in and custom.
    pub attributes: Vec<Attribute>,
    /// Version of its agent.
    pub agent_version: String,
    /// Version of its container runtime.
    pub runtime_version: String,
    /// When it registered first.
    pub registered_at: Timestamp,
    /// Counts changes, for clients that order events.
    pub version: u64,
    /// Its tags.
    pub tags: Vec<Tag>,
}

impl ContainerInstance {
    /// The value of an attribute: `None` if absent, `Some("")` if it has no value.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes
            .binary_search_by(|attribute| attribute.name.as_str().cmp(name))
            .ok()
            .and_then(|at| self.attributes.get(at))
            .map(|attribute| attribute.value.as_deref().unwrap_or_default())
    }

    /// Whether it has an attribute: with this value, if one is wanted.
    #[must_use]
    pub fn has(&self, wanted: &Attribute) -> bool {
        let value = self.attribute(&wanted.name);
        value.is_some_and(|value| wanted.value.as_deref().is_none_or(|wanted| wanted == value))
    }

    /// Its availability zone; empty if it names none.
    #[must_use]
    pub fn zone(&self) -> &str {
        self.attribute(crate::attribute::AVAILABILITY_ZONE).unwrap_or_default()
    }

    /// Its instance group; empty if it belongs to none.
    #[must_use]
    pub fn group(&self) -> &str {
        self.attribute(crate::attribute::INSTANCE_GROUP).unwrap_or_default()
    }

    /// Whether Barque provides it for tasks of launch type `FARGATE`, and for no others.
    #[must_use]
    pub fn is_provided(&self) -> bool {
        crate::fargate::is_group(self.group())
    }

    /// How many tasks with an interface of their own it can have. Tasks of launch type `FARGATE` all have one, and each of
    /// them has its machine for itself.
    #[must_use]
    pub fn interfaces_max(&self) -> u32 {
        if self.is_provided() {
            return 1;
        }
        let said = self.attribute(crate::attribute::NETWORK_INTERFACES).and_then(|count| count.parse().ok());
        said.unwrap_or(crate::limits::INTERFACES_PER_INSTANCE)
    }

    /// Whether a disk of the machine is nearly full.
    #[must_use]
    pub fn has_full_disk(&self) -> bool {
        self.attribute(crate::attribute::FULL_DISK).is_some()
    }

    /// Whether new tasks may be placed on it.
    #[must_use]
    pub fn takes_tasks(&self) -> bool {
        self.status == InstanceStatus::Active && self.connected && !self.has_full_disk()
    }
}
