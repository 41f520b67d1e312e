//! State invariants that must hold after every entry, regardless of faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_model::id::ServiceKey;
use barque_model::{
    ContainerInstance, DesiredStatus, HealthStatus, PlacementConstraint, Resources, Service, StopCode, Task,
    TaskId, TaskStatus,
};
use barque_seed_runner::bank;
use barque_state::State;

/// Number of entries between full state checks, which are expensive.
const SCAN_INTERVAL_ENTRIES: u64 = 64;
/// Maximum number of entries between two samples for a change to be attributable to one cause.
const ENTRIES_MAX: u64 = 3;

type RuleViolation = (&'static str, String);

/// The services as of the previous sample.
#[derive(Debug, Default)]
pub(crate) struct Services {
    index: u64,
    before: BTreeMap<ServiceKey, ServiceSample>,
}

#[derive(Debug)]
struct ServiceSample {
    /// Minimum number of healthy tasks.
    floor: u64,
    healthy: BTreeSet<TaskId>,
}

impl Services {
    /// Returns the first violated invariant and what was observed.
    pub(crate) fn find_violation(&mut self, state: &State) -> Option<RuleViolation> {
        let index = state.last_applied();
        let is_near = index <= self.index + ENTRIES_MAX;
        let now: BTreeMap<_, _> = state
            .services()
            .map(|service| (service.key.clone(), ServiceSample::of(state, service)))
            .collect();
        let before = std::mem::replace(self, Self { index, before: now }).before;
        let stops =
            || self.before.iter().find_map(|(key, now)| now.stopped_too_many(state, key, before.get(key)?));
        let too_few = if is_near { stops() } else { None };
        let scan = || {
            let errors = if index.is_multiple_of(SCAN_INTERVAL_ENTRIES) { state.check() } else { Vec::new() };
            (!errors.is_empty()).then(|| ("the state is consistent", errors.join("; ")))
        };
        let in_store = || bank::find_violation(state.store());
        too_few
            .or_else(|| find_overcommit(state))
            .or_else(|| find_conflict(state))
            .or_else(in_store)
            .or_else(scan)
    }
}

impl ServiceSample {
    fn of(state: &State, service: &Service) -> Self {
        let percent = service.deployment_configuration.minimum_healthy_percent;
        let floor = (u64::from(service.desired_count) * u64::from(percent)).div_ceil(100);
        let tasks = state.tasks_of_service(&service.key).filter(|task| is_healthy(state, task));
        Self { floor, healthy: tasks.map(|task| task.id).collect() }
    }

    /// Checks whether the scheduler stopped tasks that the service needs to stay healthy.
    fn stopped_too_many(&self, state: &State, key: &ServiceKey, before: &Self) -> Option<RuleViolation> {
        let is_scheduler_stop = |id: &&TaskId| {
            let task = state.task(**id);
            // An agent uses the same code for a task whose containers a fault has already ended.
            task.is_some_and(|task| {
                task.stop_code == Some(StopCode::ServiceSchedulerInitiated)
                    && task.stopped_reason != barque_agent::CONTAINERS_GONE_REASON
            })
        };
        let stopped = before.healthy.iter().filter(is_scheduler_stop).count();
        let remaining = before.healthy.union(&self.healthy).count() - stopped;
        let is_violated = stopped > 0 && before.floor == self.floor && (remaining as u64) < self.floor;
        let found = || {
            format!(
                "{key}: {remaining} healthy tasks remain of a minimum of {}, after the scheduler stopped \
         {stopped}",
                self.floor
            )
        };
        is_violated.then(|| ("the scheduler respects minimumHealthyPercent", found()))
    }
}

fn is_healthy(state: &State, task: &Task) -> bool {
    let is_connected = state.instance_of(task).is_some_and(|instance| instance.connected);
    let runs = task.last_status == TaskStatus::Running && task.desired_status == DesiredStatus::Running;
    is_connected && runs && task.health != HealthStatus::Unhealthy
}

/// Returns whether no other task may have the task's reservations. The agent queues the successor of a stopping
/// task, which the logic simulator checks against the containers of each machine.
fn should_run(task: &&Arc<Task>) -> bool {
    task.desired_status == DesiredStatus::Running
}

fn find_overcommit(state: &State) -> Option<RuleViolation> {
    let is_overcommitted = |instance: &&Arc<ContainerInstance>| {
        let live = state.tasks_on(instance.id).filter(should_run);
        let taken = live.fold(Resources::default(), |sum, task| sum.saturating_add(task.reserved));
        instance.registered.checked_sub(taken).is_none()
    };
    state
        .instances()
        .find(is_overcommitted)
        .map(|instance| ("no instance is overcommitted", instance.id.to_string()))
}

/// Finds two tasks on one instance that violate `distinctInstance` or use the same port.
fn find_conflict(state: &State) -> Option<RuleViolation> {
    let distinct = |service: &&Arc<Service>| {
        service.placement_constraints.contains(&PlacementConstraint::DistinctInstance)
    };
    for service in state.services().filter(distinct) {
        let mut taken = BTreeSet::new();
        let live = state.tasks_of_service(&service.key).filter(|task| !task.is_stopped());
        if let Some(task) =
            live.filter(|task| task.instance.is_some()).find(|task| !taken.insert(task.instance))
        {
            return Some(("distinctInstance holds", format!("{} and another on its instance", task.id)));
        }
    }
    let mut taken = BTreeSet::new();
    let live = state.tasks().filter(should_run);
    let mut ports = live.flat_map(|task| task.ports.iter().map(move |port| (task.instance, *port)));
    let duplicate = ports.find(|port| !taken.insert(*port));
    duplicate.map(|(instance, port)| ("no port is allocated twice", format!("port {port} of {instance:?}")))
}
