//! Container instances: the hosts that run tasks.

use crate::attribute::Attribute;
use crate::device::Device;
use crate::id::{ClusterName, InstanceId};
use crate::resource::{Port, Resources};
use crate::status::InstanceStatus;
use crate::tag::Tag;
use crate::time::Timestamp;
use crate::verbatim::Verbatim;
use alloc::string::String;
use alloc::vec::Vec;

/// A host with an agent, registered in one cluster for its lifetime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerInstance {
    /// The ID.
    pub id: InstanceId,
    /// The cluster; never changes.
    pub cluster: ClusterName,
    /// Host name reported by the agent (`ec2InstanceId` in the AWS API).
    pub name: String,
    /// ACTIVE, DRAINING, DEREGISTERING or INACTIVE.
    pub status: InstanceStatus,
    /// Whether the agent has a live session with any master.
    pub connected: bool,
    /// When `connected` last changed.
    pub connectivity_changed_at: Timestamp,
    /// Total resources.
    pub registered: Resources,
    /// Ports that tasks may not use, such as 22 and the agent's own.
    pub reserved_ports: Vec<Port>,
    /// Devices, such as GPUs, sorted.
    pub devices: Vec<Device>,
    /// Built-in and custom attributes, sorted by name.
    pub attributes: Vec<Attribute>,
    /// Agent version.
    pub agent_version: String,
    /// Container runtime version.
    pub runtime_version: String,
    /// Time of the first registration.
    pub registered_at: Timestamp,
    /// Version, incremented on every change so that clients can order events.
    pub version: u64,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
}

impl ContainerInstance {
    /// Returns an attribute's value: `None` if the attribute is absent, `Some("")` if it has no value.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes
            .binary_search_by(|attribute| attribute.name.as_str().cmp(name))
            .ok()
            .and_then(|index| self.attributes.get(index))
            .map(|attribute| attribute.value.as_deref().unwrap_or_default())
    }

    /// Returns whether the instance's agent can inject faults into its tasks.
    #[must_use]
    pub fn injects_faults(&self) -> bool {
        self.attribute(crate::capability::FAULT_INJECTION).is_some()
    }

    /// Returns whether the instance has the attribute, with a matching value if `required` specifies one.
    #[must_use]
    pub fn has_attribute(&self, required: &Attribute) -> bool {
        let value = self.attribute(&required.name);
        value.is_some_and(|value| required.value.as_deref().is_none_or(|required| required == value))
    }

    /// Returns the availability zone; empty if there is none.
    #[must_use]
    pub fn zone(&self) -> &str {
        self.attribute(crate::attribute::AVAILABILITY_ZONE).unwrap_or_default()
    }

    /// Returns the instance group; empty if there is none.
    #[must_use]
    pub fn group(&self) -> &str {
        self.attribute(crate::attribute::INSTANCE_GROUP).unwrap_or_default()
    }

    /// Returns whether Barque provisioned the instance exclusively for `FARGATE` tasks.
    #[must_use]
    pub fn is_fargate(&self) -> bool {
        crate::fargate::is_group(self.group())
    }

    /// Returns whether the instance belongs to the [pool](crate::fargate) for the `FARGATE` tasks of all clusters.
    #[must_use]
    pub fn is_in_fargate_pool(&self) -> bool {
        self.attribute(crate::fargate::POOL_ATTRIBUTE).is_some() && !self.is_fargate()
    }

    /// Returns the maximum number of `awsvpc` tasks. A `FARGATE` instance allows one, since every `FARGATE`
    /// task has an interface and a machine of its own.
    #[must_use]
    pub fn interfaces_max(&self) -> u32 {
        if self.is_fargate() {
            return 1;
        }
        let advertised =
            self.attribute(crate::attribute::NETWORK_INTERFACES).and_then(|count| count.parse().ok());
        advertised.unwrap_or(crate::limits::INTERFACES_PER_INSTANCE)
    }

    /// Returns whether a disk of the host is nearly full.
    #[must_use]
    pub fn has_full_disk(&self) -> bool {
        self.attribute(crate::attribute::FULL_DISK).is_some()
    }

    /// Returns the status by which tasks and load balancers are placed, which is DRAINING while the host shuts down.
    #[must_use]
    pub fn effective_status(&self) -> InstanceStatus {
        if self.status == InstanceStatus::Active && self.attribute(crate::attribute::SHUTDOWN).is_some() {
            return InstanceStatus::Draining;
        }
        self.status
    }

    /// Returns whether new tasks may be placed on the instance.
    #[must_use]
    pub fn accepts_tasks(&self) -> bool {
        self.effective_status() == InstanceStatus::Active && self.connected && !self.has_full_disk()
    }
}
