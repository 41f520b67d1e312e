//! What holds of the state after each entry, whatever went wrong before it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_model::id::ServiceKey;
use barque_model::{
    ContainerInstance, DesiredStatus, HealthStatus, PlacementConstraint, Resources, Service, StopCode, Task,
    TaskId, TaskStatus,
};
use barque_state::State;

/// The state is looked through as a whole each so many entries: that costs a scan.
const SCAN_EVERY: u64 = 64;
/// Between two looks at a master there may be so many entries if one is to tell what did it.
const ENTRIES_MAX: u64 = 3;

type Broken = (&'static str, String);

/// The services as they were at the last look.
#[derive(Debug, Default)]
pub(crate) struct Services {
    index: u64,
    before: BTreeMap<ServiceKey, Before>,
}

#[derive(Debug)]
struct Before {
    /// So many healthy tasks must stay.
    floor: u64,
    healthy: BTreeSet<TaskId>,
}

impl Services {
    /// The first rule that does not hold, with what there is instead.
    pub(crate) fn broken_rule(&mut self, state: &State) -> Option<Broken> {
        let index = state.last_applied();
        let is_near = index <= self.index + ENTRIES_MAX;
        let now: BTreeMap<_, _> =
            state.services().map(|it| (it.key.clone(), Before::of(state, it))).collect();
        let before = std::mem::replace(self, Self { index, before: now }).before;
        let stops =
            || self.before.iter().find_map(|(key, now)| now.stopped_too_many(state, key, before.get(key)?));
        let too_few = if is_near { stops() } else { None };
        let scan = || {
            let wrong = if index.is_multiple_of(SCAN_EVERY) { state.check() } else { Vec::new() };
            (!wrong.is_empty()).then(|| ("the state is sound", wrong.join("; ")))
        };
        too_few.or_else(|| oversold(state)).or_else(|| together(state)).or_else(scan)
    }
}

impl Before {
    fn of(state: &State, service: &Service) -> Self {
        let percent = service.deployment_configuration.minimum_healthy_percent;
        let floor = (u64::from(service.desired_count) * u64::from(percent)).div_ceil(100);
        let tasks = state.tasks_of_service(&service.key).filter(|task| is_healthy(state, task));
        Self { floor, healthy: tasks.map(|task| task.id).collect() }
    }

    /// Whether we ourselves have stopped tasks that the service needs.
    fn stopped_too_many(&self, state: &State, key: &ServiceKey, before: &Self) -> Option<Broken> {
        let is_ours = |id: &&TaskId| {
            let task = state.task(**id);
            // An agent uses the same code for a task whose containers a fault has already ended.
            task.is_some_and(|task| {
                task.stop_code == Some(StopCode::ServiceSchedulerInitiated)
                    && task.stopped_reason != barque_agent::CONTAINERS_GONE_REASON
            })
        };
        let stopped = before.healthy.iter().filter(is_ours).count();
        let left = before.healthy.union(&self.healthy).count() - stopped;
        let is_broken = stopped > 0 && before.floor == self.floor && (left as u64) < self.floor;
        let found = || format!("{key}: {left} are left of {}, we stopped {stopped}", self.floor);
        is_broken.then(|| ("min healthy is never violated by our own action", found()))
    }
}

fn is_healthy(state: &State, task: &Task) -> bool {
    let is_heard = state.instance_of(task).is_some_and(|instance| instance.connected);
    let runs = task.last_status == TaskStatus::Running && task.desired_status == DesiredStatus::Running;
    is_heard && runs && task.health != HealthStatus::Unhealthy
}

fn oversold(state: &State) -> Option<Broken> {
    let is_oversold = |instance: &&Arc<ContainerInstance>| {
        let live = state.tasks_on(instance.id).filter(|task| !task.is_stopped());
        let taken = live.fold(Resources::default(), |sum, task| sum.plus(task.reserved));
        instance.registered.minus(taken).is_none()
    };
    state.instances().find(is_oversold).map(|instance| ("no instance is oversold", instance.id.to_string()))
}

/// Two tasks on one instance whose service wants each on another one, or that take one port.
fn together(state: &State) -> Option<Broken> {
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
    let live = state.tasks().filter(|task| !task.is_stopped());
    let mut ports = live.flat_map(|task| task.ports.iter().map(move |port| (task.instance, *port)));
    let twice = ports.find(|port| !taken.insert(*port));
    twice.map(|(instance, port)| ("no port is taken twice", format!("port {port} of {instance:?}")))
}
