//! Services at rest: nearly all of them, nearly always. A new leader plans every service, and an instance that comes concerns
//! all of its cluster: those that need nothing are told apart here without a census.

use crate::census::count;
use crate::message;
use crate::traffic::TrafficShift;
use alloc::vec::Vec;
use barque_model::id::InstanceId;
use barque_model::{
    DeploymentController, DesiredStatus, HealthStatus, RolloutState, SchedulingStrategy, Service,
    ServiceStatus, TaskStatus, Timestamp,
};
use barque_state::health::has_check;
use barque_state::{State, TaskBrief, zone_number};

/// Whether a plan for the service would be empty and wait for nothing. No says nothing: then it is planned.
pub(crate) fn is_at_rest(state: &State, service: &Service, now: Timestamp) -> bool {
    let Some(primary) = service.primary() else { return false };
    let is_settled = service.status == ServiceStatus::Active
        && service.controller == DeploymentController::Ecs
        && service.scheduling_strategy == SchedulingStrategy::Replica
        && service.deployments.len() == 1
        && primary.rollout_state == RolloutState::Completed
        && service.under_way().is_none()
        && TrafficShift::wanted(service).is_none()
        && message::is_steady(service);
    let Some(definition) = state.task_definition(&primary.definition).filter(|_| is_settled) else {
        return false;
    };
    let (is_checked, after_ms) = (has_check(definition), service.healthy_after_ms());
    let is_well = |task: &TaskBrief| match task.health {
        HealthStatus::Healthy => true,
        HealthStatus::Unhealthy => false,
        HealthStatus::Unknown => {
            !is_checked && (after_ms == 0 || now >= task.started_at.unwrap_or_default().plus_ms(after_ms))
        }
    };
    let mut hosts: Vec<(u64, InstanceId)> = Vec::with_capacity(service.desired_count as usize);
    for task in state.task_briefs_of(&service.key) {
        if task.last_status == TaskStatus::Stopped {
            continue;
        }
        let instance = task.instance.and_then(|id| Some((id, state.instance_brief(id)?)));
        let Some((id, instance)) = instance.filter(|(_, instance)| instance.takes_tasks) else {
            return false;
        };
        let is_as_it_should = task.last_status == TaskStatus::Running
            && task.desired_status == DesiredStatus::Running
            && task.deployment == primary.id
            && task.protected_until.is_none()
            && is_well(task);
        if !is_as_it_should {
            return false;
        }
        hosts.push((instance.zone, id));
    }
    count(hosts.iter()) == service.desired_count
        && (!service.is_rebalanced() || stand_evenly(state, service, hosts))
}

/// As [`crate::rebalance`] judges it, for a service that is spread over zones and then over instances. Any other with two tasks
/// on one instance is left to it.
fn stand_evenly(state: &State, service: &Service, mut hosts: Vec<(u64, InstanceId)>) -> bool {
    hosts.sort_unstable();
    let (mut least, mut most) = (u32::MAX, 0);
    for (name, open) in state.open_zones_of(service) {
        let zone = zone_number(name);
        let from = hosts.partition_point(|(other, _)| *other < zone);
        let to = hosts.partition_point(|(other, _)| *other <= zone);
        let here = hosts.get(from..to).unwrap_or_default();
        (least, most) = (least.min(count(here.iter())), most.max(count(here.iter())));
        let on_each = || here.chunk_by(|a, b| a.1 == b.1).map(|tasks| count(tasks.iter()));
        let fullest = on_each().max().unwrap_or_default();
        let about_full = count(on_each().filter(|tasks| tasks + 1 >= fullest));
        if fullest > 1 && about_full < open {
            return false;
        }
    }
    most <= least.saturating_add(1)
}
