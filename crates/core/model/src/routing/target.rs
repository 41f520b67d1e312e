//! A task as a target: its registrations, their health, and the drain that precedes its stop.

use super::{Routing, ServiceConnect, ServiceRegistry, TargetGroup};
use crate::status::{HealthStatus, TaskStatus};
use crate::task::Task;
use crate::time::Timestamp;
use alloc::boxed::Box;
use alloc::string::String;

/// Minimum duration of a drain: the TTL of a service's built-in DNS name, plus the time in which agents learn
/// of the change and clients finish the requests that they have begun.
pub const NAME_DRAIN_MS: u64 = 3_000;

/// Maximum duration of a drain: the longest deregistration delay, plus a minute.
pub const DRAIN_MS_MAX: u64 = 3_660_000;

/// The registration of a task's port with a target group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The target group or Classic Load Balancer.
    pub group: TargetGroup,
    /// The container that receives the traffic.
    pub container_name: String,
    /// The port inside the container. See [`Task::reachable_port`].
    pub container_port: u16,
}

/// The result of load balancer health checks, over all targets of a task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum TargetHealth {
    /// The task has no targets, or some have no result yet.
    #[default]
    Initial,
    /// All targets are healthy.
    Healthy,
    /// A target is unhealthy.
    Unhealthy(Box<TargetFailure>),
}

/// Why a target is unhealthy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetFailure {
    /// The group whose health check fails.
    pub group: TargetGroup,
    /// The port that is registered with it.
    pub port: u16,
    /// ELB's description, such as `Request timed out`.
    pub reason: String,
}

/// The period between the request to stop a task and the stop signal, in which traffic moves away from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drain {
    /// Index of the log entry that deregistered the task.
    pub index: u64,
    /// When the task was deregistered.
    pub started_at: Timestamp,
    /// Whether proxies or Cloud Map clients may still send traffic to the task. If not, the drain only waits
    /// for [`NAME_DRAIN_MS`].
    pub awaits_proxies: bool,
}

impl Drain {
    /// Returns when the drain ends, unless the proxies release it earlier.
    #[must_use]
    pub fn deadline(self) -> Timestamp {
        self.started_at.plus_ms(if self.awaits_proxies { DRAIN_MS_MAX } else { NAME_DRAIN_MS })
    }
}

impl Task {
    /// Returns the task's registrations, whatever its status.
    pub fn targets(&self) -> impl Iterator<Item = Target> {
        self.routing.as_deref().into_iter().flat_map(Routing::targets)
    }

    /// Returns whether the task has a load balancer.
    #[must_use]
    pub fn has_targets(&self) -> bool {
        self.routing.as_ref().is_some_and(|routing| !routing.load_balancers.is_empty())
    }

    /// Returns the result of load balancer health checks, or `None` if the task has no load balancer.
    #[must_use]
    pub fn target_status(&self) -> Option<HealthStatus> {
        self.has_targets().then_some(match self.target_health {
            TargetHealth::Initial => HealthStatus::Unknown,
            TargetHealth::Healthy => HealthStatus::Healthy,
            TargetHealth::Unhealthy(_) => HealthStatus::Unhealthy,
        })
    }

    /// Returns the task's Cloud Map registries.
    #[must_use]
    pub fn registries(&self) -> &[ServiceRegistry] {
        self.routing.as_ref().map_or(&[], |routing| &routing.registries)
    }

    /// Returns the task's Service Connect configuration if it is enabled.
    #[must_use]
    pub fn service_connect(&self) -> Option<&ServiceConnect> {
        self.routing.as_ref()?.enabled_service_connect()
    }

    /// Returns whether the task accepts new traffic: it is RUNNING and its stop has not been requested.
    #[must_use]
    pub fn is_registered(&self) -> bool {
        self.last_status == TaskStatus::Running && !self.is_terminating()
    }

    /// Returns the status that APIs show, which is DEACTIVATING during a drain.
    #[must_use]
    pub fn visible_status(&self) -> TaskStatus {
        if self.drain.is_some() { TaskStatus::Deactivating } else { self.last_status }
    }

    /// Returns the port at which a container's port is reached from outside the task: the host port if it is
    /// published, and otherwise the same port, on the task's interface or in `host` mode.
    #[must_use]
    pub fn reachable_port(&self, container_name: &str, container_port: u16) -> u16 {
        let container = self.containers.iter().find(|container| container.name == container_name);
        let bindings = container.filter(|_| self.interface.is_none()).into_iter();
        let published = bindings.flat_map(|container| &container.network_bindings).find_map(|binding| {
            let offset = container_port.checked_sub(binding.container_port)?;
            binding.host_port.checked_add(offset).filter(|_| offset < binding.port_count)
        });
        published.unwrap_or(container_port)
    }
}
