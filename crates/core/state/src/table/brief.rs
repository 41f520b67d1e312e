//! What whoever looks through a thousand services, or through one of thousands of tasks, wants to know of their tasks and instances.
//! It lies together, so that nothing else need be read.

use barque_model::id::{DeploymentId, InstanceId};
use barque_model::{
    ContainerInstance, DesiredStatus, HealthStatus, SubnetId, Task, TaskStatus, Timestamp, attribute,
};
use core::net::Ipv4Addr;

/// A task of a service in a few words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskBrief {
    /// Where it runs.
    pub instance: Option<InstanceId>,
    /// The deployment that it belongs to.
    pub deployment: DeploymentId,
    /// When it became RUNNING.
    pub started_at: Option<Timestamp>,
    /// Until when it is protected.
    pub protected_until: Option<Timestamp>,
    /// Where it is.
    pub last_status: TaskStatus,
    /// Where it should be.
    pub desired_status: DesiredStatus,
    /// Verdict over its essential containers.
    pub health: HealthStatus,
}

impl TaskBrief {
    /// `None` if it belongs to no service.
    pub(crate) fn of(task: &Task) -> Option<Self> {
        Some(Self {
            instance: task.instance,
            deployment: task.service.as_ref()?.1,
            started_at: task.times.started_at,
            protected_until: task.protected_until,
            last_status: task.last_status,
            desired_status: task.desired_status,
            health: task.health,
        })
    }
}

/// An instance in a few words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceBrief {
    /// Whether new tasks may be placed on it: ACTIVE, connected and with room on its disks.
    pub takes_tasks: bool,
    /// Whether its agent is heard.
    pub connected: bool,
    /// Where other machines reach it.
    pub address: Option<Ipv4Addr>,
    /// Stands for its availability zone: see [`zone_number`].
    pub zone: u64,
}

impl InstanceBrief {
    pub(super) fn of(instance: &ContainerInstance) -> Self {
        Self {
            takes_tasks: instance.takes_tasks(),
            connected: instance.connected,
            address: instance.attribute(attribute::ADDRESS).and_then(|address| address.parse().ok()),
            zone: zone_number(instance.zone()),
        }
    }
}

/// A number for the name of a zone, quicker to compare than the name: that of its subnet. Two names with one number would be taken
/// for one zone where a service at rest is looked at.
#[must_use]
pub fn zone_number(name: &str) -> u64 {
    SubnetId::of(name).0
}
