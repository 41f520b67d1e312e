//! Task counts and reservations reported by the Describe APIs.

use crate::service_tasks::count;
use barque_model::id::{ClusterName, DeploymentId, ServiceKey};
use barque_model::{DesiredStatus, OnDisconnect, Resources, Service, TaskStatus, Timestamp};
use barque_state::State;
use barque_state::health::{Health, evaluate_status, instance_counts};

/// `runningCount` and `pendingCount` of a service or deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TaskCounts {
    /// Number of RUNNING tasks.
    pub running: u32,
    /// Number of tasks that have not reached RUNNING yet.
    pub pending: u32,
}

/// Counts the tasks of a service or of one of its deployments. Lost tasks, whose instance is disconnected,
/// are excluded: they have been replaced, and a recovered service must not report more than its desired
/// count. They are included if the service's disconnect policy keeps them.
#[must_use]
pub fn task_counts(state: &State, key: &ServiceKey, deployment: Option<DeploymentId>) -> TaskCounts {
    let mut task_counts = TaskCounts::default();
    let tags = state.service(key).map(|service| service.tags.as_slice()).unwrap_or_default();
    let keeps_lost_tasks = OnDisconnect::from_tags(tags) == OnDisconnect::Keep;
    let is_counted =
        |id| state.instance_summary(id).is_some_and(|instance| instance.connected || keeps_lost_tasks);
    for task in state.task_summaries_of(key).filter(|task| task.last_status <= TaskStatus::Running) {
        // A task that waits for capacity has no instance yet and is always counted.
        if deployment.is_some_and(|selected| selected != task.deployment)
            || !task.instance.is_none_or(is_counted)
        {
            continue;
        }
        task_counts.running += u32::from(task.last_status == TaskStatus::Running);
        task_counts.pending += u32::from(task.last_status < TaskStatus::Running);
    }
    task_counts
}

/// Counts the tasks of a service's PRIMARY deployment that are healthy and are not being stopped.
#[must_use]
pub fn healthy_count(state: &State, service: &Service, now: Timestamp) -> u32 {
    let Some(primary) = service.primary() else { return 0 };
    let definition = state.task_definition(&primary.definition).map(AsRef::as_ref);

    count(state.task_summaries_of(&service.key).filter(|task| {
        let instance = task.instance.and_then(|id| state.instance(id)).map(AsRef::as_ref);
        let status = (task.health, task.target_health, task.started_at);

        task.deployment == primary.id
            && task.last_status == TaskStatus::Running
            && task.desired_status == DesiredStatus::Running
            && instance_counts(instance, service)
            && evaluate_status(status, definition, service, now) == Health::Healthy
    }))
}

/// ECS's `CPUReservation` and `MemoryReservation` for a cluster: the resources reserved by tasks, in whole
/// percent of those registered by ACTIVE and DRAINING instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reservation {
    /// Reserved share of CPU units.
    pub cpu_percent: u32,
    /// Reserved share of memory.
    pub memory_percent: u32,
}

/// Computes the reservation of a cluster. Takes time linear in the number of instances.
#[must_use]
pub fn reservation(state: &State, cluster: &ClusterName) -> Reservation {
    let mut registered = (0_u64, 0_u64);
    let mut reserved = (0_u64, 0_u64);
    let add = |sum: &mut (u64, u64), resources: Resources| {
        *sum = (sum.0 + u64::from(resources.cpu_units), sum.1 + u64::from(resources.memory_mib));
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
