//! The numbers that describe calls show.

use barque_model::id::{ClusterName, DeploymentId, ServiceKey};
use barque_model::{OnDisconnect, Resources, TaskStatus};
use barque_state::State;

/// `runningCount` and `pendingCount` of a service or deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tally {
    /// Tasks that are RUNNING.
    pub running: u32,
    /// Tasks that are on their way to RUNNING.
    pub pending: u32,
}

/// Counts the tasks of a service, or of one of its deployments. Lost tasks (their instance is silent) do not count: they
/// have been replaced, and a service that is whole again must not show more tasks than it should have. Where the service
/// keeps them, they do.
#[must_use]
pub fn tally(state: &State, key: &ServiceKey, deployment: Option<DeploymentId>) -> Tally {
    let mut tally = Tally::default();
    let tags = state.service(key).map(|service| service.tags.as_slice()).unwrap_or_default();
    let keeps = OnDisconnect::of(tags) == OnDisconnect::Keep;
    let is_heard = |id| state.instance_brief(id).is_some_and(|instance| instance.connected || keeps);
    for task in state.task_briefs_of(key).filter(|task| task.last_status <= TaskStatus::Running) {
        // What waits for capacity has no agent to hear of.
        if deployment.is_some_and(|only| only != task.deployment) || !task.instance.is_none_or(is_heard) {
            continue;
        }
        tally.running += u32::from(task.last_status == TaskStatus::Running);
        tally.pending += u32::from(task.last_status < TaskStatus::Running);
    }
    tally
}

/// How much of its machines the tasks of a cluster have reserved: `CPUReservation` and `MemoryReservation` of ECS, in whole
/// percent of what is registered by ACTIVE and DRAINING instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reservation {
    /// Of CPU units.
    pub cpu_percent: u32,
    /// Of memory.
    pub memory_percent: u32,
}

/// Sums up a cluster. Costs a look at each instance.
#[must_use]
pub fn reservation(state: &State, cluster: &ClusterName) -> Reservation {
    let (mut registered, mut reserved) = ((0_u64, 0_u64), (0_u64, 0_u64));
    let add = |sum: &mut (u64, u64), more: Resources| {
        *sum = (sum.0 + u64::from(more.cpu_units), sum.1 + u64::from(more.memory_mib));
    };
    for instance in state.instances_of(cluster) {
        add(&mut registered, instance.registered);
        add(&mut reserved, state.usage(instance.id).map(|usage| usage.reserved).unwrap_or_default());
    }
    let percent = |part: u64, whole: u64| u32::try_from(part * 100 / whole.max(1)).unwrap_or(u32::MAX);
    Reservation {
        cpu_percent: percent(reserved.0, registered.0),
        memory_percent: percent(reserved.1, registered.1),
    }
}
