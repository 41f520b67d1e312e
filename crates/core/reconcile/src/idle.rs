//! Fast path for idle services, which are the vast majority. A new leader plans every service, and a new
//! zone triggers planning for its whole cluster. This module identifies the services that need no action
//! without classifying their tasks.

use crate::message;
use crate::service_tasks::count;
use crate::traffic::TrafficShift;
use alloc::vec::Vec;
use barque_model::id::InstanceId;
use barque_model::{
    DeploymentController, DesiredStatus, HealthStatus, RolloutState, SchedulingStrategy, Service,
    ServiceStatus, TaskStatus, Timestamp,
};
use barque_state::health::has_health_check;
use barque_state::{State, TaskSummary, zone_key};

/// A service whose plan would be empty and have no wake-up time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Idle {
    /// Whether rebalancing could move a task to a new instance in one of the current zones.
    pub(crate) may_spread: bool,
}

/// Checks whether the service is idle. `None` is inconclusive: the service is then planned in full.
pub(crate) fn check(state: &State, service: &Service, now: Timestamp) -> Option<Idle> {
    let primary = service.primary()?;
    let is_settled = service.status == ServiceStatus::Active
        && service.controller == DeploymentController::Ecs
        && service.scheduling_strategy == SchedulingStrategy::Replica
        && service.deployments.len() == 1
        && primary.rollout_state == RolloutState::Completed
        && service.active_deployment().is_none()
        && TrafficShift::pending(service).is_none()
        && message::is_steady(service);
    let definition = state.task_definition(&primary.definition).filter(|_| is_settled)?;
    let has_health_check = has_health_check(definition);
    let after_ms = service.healthy_after_ms();
    let is_healthy = |task: &TaskSummary| match task.health {
        _ if task.target_health.is_some_and(|health| health != HealthStatus::Healthy) => false,
        HealthStatus::Healthy => true,
        HealthStatus::Unhealthy => false,
        HealthStatus::Unknown if task.target_health.is_some() => !has_health_check,
        HealthStatus::Unknown => {
            !has_health_check
                && (after_ms == 0 || now >= task.started_at.unwrap_or_default().plus_ms(after_ms))
        }
    };
    let mut hosts: Vec<(u64, InstanceId)> = Vec::with_capacity(service.desired_count as usize);
    for task in state.task_summaries_of(&service.key) {
        if task.last_status == TaskStatus::Stopped {
            continue;
        }
        let instance = task.instance.and_then(|id| Some((id, state.instance_summary(id)?)));
        let (id, instance) = instance.filter(|(_, instance)| instance.accepts_tasks)?;
        let is_in_desired_state = task.last_status == TaskStatus::Running
            && task.desired_status == DesiredStatus::Running
            && task.deployment == primary.id
            && task.protected_until.is_none()
            && is_healthy(task);
        if !is_in_desired_state {
            return None;
        }
        hosts.push((instance.zone, id));
    }
    if count(hosts.iter()) != service.desired_count {
        return None;
    }
    if !service.is_rebalanced() {
        return Some(Idle { may_spread: false });
    }
    hosts.sort_unstable();
    let may_spread = hosts.windows(2).any(|pair| pair[0] == pair[1]);
    is_balanced(state, service, &hosts).then_some(Idle { may_spread })
}

/// Applies the balance test of [`crate::rebalance`] for a service that spreads across zones and then
/// instances. A service with another strategy may fail this test when it has two tasks on one instance, and
/// is then planned in full. `hosts` must be sorted.
fn is_balanced(state: &State, service: &Service, hosts: &[(u64, InstanceId)]) -> bool {
    let mut min = u32::MAX;
    let mut max = 0;
    for (name, open_instances) in state.available_zones_of(service) {
        let zone = zone_key(name);
        let start = hosts.partition_point(|(other, _)| *other < zone);
        let end = hosts.partition_point(|(other, _)| *other <= zone);
        let zone_hosts = hosts.get(start..end).unwrap_or_default();
        (min, max) = (min.min(count(zone_hosts.iter())), max.max(count(zone_hosts.iter())));
        let counts_by_instance = || zone_hosts.chunk_by(|a, b| a.1 == b.1).map(|tasks| count(tasks.iter()));
        let fullest = counts_by_instance().max().unwrap_or_default();
        let near_max = count(counts_by_instance().filter(|tasks| tasks + 1 >= fullest));
        if fullest > 1 && near_max < open_instances {
            return false;
        }
    }
    max <= min.saturating_add(1)
}
