//! Compact summaries of tasks and instances, stored together so that scans over thousands of services or
//! tasks need not load the full values.

use barque_model::id::{DeploymentId, InstanceId};
use barque_model::{
    ContainerInstance, DesiredStatus, HealthStatus, SubnetId, Task, TaskStatus, Timestamp, attribute,
};
use core::net::Ipv4Addr;

/// A compact summary of a service task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskSummary {
    /// The task's instance.
    pub instance: Option<InstanceId>,
    /// The deployment that it belongs to.
    pub deployment: DeploymentId,
    /// When the task became RUNNING.
    pub started_at: Option<Timestamp>,
    /// When the task's protection expires.
    pub protected_until: Option<Timestamp>,
    /// Last reported status.
    pub last_status: TaskStatus,
    /// Desired status.
    pub desired_status: DesiredStatus,
    /// Health, aggregated over the essential containers.
    pub health: HealthStatus,
    /// The result of load balancer health checks; `None` without a load balancer.
    pub target_health: Option<HealthStatus>,
}

impl TaskSummary {
    /// Summarizes a task, or returns `None` if it belongs to no service.
    pub(crate) fn of(task: &Task) -> Option<Self> {
        Some(Self {
            instance: task.instance,
            deployment: task.service.as_ref()?.1,
            started_at: task.times.started_at,
            protected_until: task.protected_until,
            last_status: task.last_status,
            desired_status: task.desired_status,
            health: task.health,
            target_health: task.target_status(),
        })
    }
}

/// A compact summary of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceSummary {
    /// Whether new tasks may be placed on the instance: it is ACTIVE and connected, and no disk is nearly
    /// full.
    pub accepts_tasks: bool,
    /// Whether the agent is connected.
    pub connected: bool,
    /// The address at which other hosts reach the instance.
    pub address: Option<Ipv4Addr>,
    /// Key of the availability zone: see [`zone_key`].
    pub zone: u64,
}

impl InstanceSummary {
    pub(super) fn of(instance: &ContainerInstance) -> Self {
        Self {
            accepts_tasks: instance.accepts_tasks(),
            connected: instance.connected,
            address: instance.attribute(attribute::ADDRESS).and_then(|address| address.parse().ok()),
            zone: zone_key(instance.zone()),
        }
    }
}

/// Returns a numeric key for a zone name (its subnet ID), which is faster to compare. On a hash collision,
/// the check for idle services would treat two zones as one.
#[must_use]
pub fn zone_key(name: &str) -> u64 {
    SubnetId::of(name).0
}
