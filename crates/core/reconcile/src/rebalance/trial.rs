//! Simulates moves by predicting what scale-in would stop once a new task is healthy.

use super::spread::Spread;
use crate::capacity::prospective_instances;
use crate::service_tasks::{Member, ServiceTasks};
use crate::{start, view};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{InstanceId, ServiceKey, TaskId};
use barque_model::{ContainerInstance, PlacementStrategy, Resources, Service, Timestamp};
use barque_placement::{Request, Stoppable, View, place, scale_in, service_strategies};
use barque_state::State;

/// Maximum number of moves that [`moves`] returns, which is enough for a preview.
const PREVIEW_MOVES_MAX: usize = 100;

/// Placeholder ID for tasks that do not exist yet. Real IDs are random, so a collision with the maximum value
/// is negligible.
const PLACEHOLDER_TASK_ID: TaskId = TaskId(u128::MAX);

/// A task that would stop, and the instance on which its replacement would start first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The task to stop.
    pub task: TaskId,
    /// The instance that runs the task.
    pub from: InstanceId,
    /// The instance of the replacement. A `FARGATE` task has no instance before it starts, so this is the
    /// instance that would be provisioned for it.
    pub to: Arc<ContainerInstance>,
}

/// Returns, in order, up to 100 moves that would balance a service. Ignores whether rebalancing is enabled
/// and whether the service is idle.
#[must_use]
pub fn moves(state: &State, key: &ServiceKey, now: Timestamp, seed: u64) -> Vec<Move> {
    let mut moves = Vec::new();
    let Some(service) = state.service(key) else { return moves };
    let Some(primary) = service.primary() else { return moves };
    let Some(request) = start::request(state, service, primary, 1) else { return moves };
    let service_tasks = ServiceTasks::for_service(state, service, now);
    let spread = Spread::of(state, service, service_tasks.members.iter().filter(|member| member.retained));
    let prospective = prospective_instances(state, service, &request);
    let mut trial = Trial::new(state, service, spread, &service_tasks, seed);
    let (hosts, request) = view::scope(state, &key.cluster, service.launch_type, request);
    let mut view = view::for_cluster(state, &hosts, &request);
    while moves.len() < PREVIEW_MOVES_MAX {
        let next = if prospective.is_empty() {
            trial.spread.uneven_scopes().into_iter().find_map(|zone| {
                let placed = place(&start::restrict_to_zone(request.clone(), zone), &mut view, seed).placed;
                let to = state.instance(placed.first()?.instance)?;
                let stopped = trial.try_move(to);
                release_resources(&mut view, stopped.map_or(to.id, |stopped| stopped.instance), &request);
                Some((stopped?, to))
            })
        } else {
            trial.spread.emptiest_zone().and_then(|zone| {
                let to = prospective.iter().find(|candidate| candidate.zone() == zone)?;
                Some((trial.try_move(to)?, to))
            })
        };
        let Some((stopped, to)) = next else { break };
        moves.push(Move { task: stopped.task, from: stopped.instance, to: Arc::clone(to) });
    }
    moves
}

/// Releases the resources of one of the request's tasks on an instance.
fn release_resources(view: &mut View, instance: InstanceId, request: &Request) {
    let Some(mut candidate) = view.get(instance).cloned() else { return };
    view::release(&mut candidate, request.resources, &request.ports, &request.group);
    candidate.devices = candidate.devices.with_released(&request.devices);
    candidate.free_interfaces += request.interfaces;
    view.put(candidate);
}

/// The simulated distribution of a service's tasks after some moves.
pub(super) struct Trial<'a> {
    state: &'a State,
    pub(super) spread: Spread<'a>,
    /// The instances that run the tasks.
    view: View,
    /// The existing tasks, followed by those added by moves.
    tasks: Vec<Stoppable>,
    /// Number of existing tasks at the front of `tasks`.
    original_count: usize,
    strategies: Vec<PlacementStrategy>,
    reserved: Resources,
    seed: u64,
}

impl<'a> Trial<'a> {
    pub(super) fn new(
        state: &'a State,
        service: &Service,
        spread: Spread<'a>,
        service_tasks: &ServiceTasks<'a>,
        seed: u64,
    ) -> Self {
        let retained = || service_tasks.members.iter().filter(|member| member.retained);
        let stoppable = |member: &Member<'a>| {
            let rank = (member.is_retained_and_healthy() && !member.protected).then_some(0);
            let task = member.task.id;
            let instance = member.task.instance?;
            Some(Stoppable { task, instance, reserved: member.task.reserved, rank })
        };
        let tasks: Vec<Stoppable> = retained().filter_map(stoppable).collect();
        let hosts: BTreeSet<InstanceId> = tasks.iter().map(|task| task.instance).collect();
        let hosts = hosts.into_iter().filter_map(|id| state.instance(id));
        Self {
            state,
            spread,
            view: View::new(hosts.map(|instance| view::base_candidate(state, instance))),
            original_count: tasks.len(),
            strategies: service_strategies(&service.placement_strategy),
            reserved: tasks.first().map(|task| task.reserved).unwrap_or_default(),
            tasks,
            seed,
        }
    }

    /// Adds a task on an instance and removes the one that scale-in would stop. Returns the removed task if
    /// that improves the balance; otherwise undoes the move.
    pub(super) fn try_move(&mut self, target: &'a Arc<ContainerInstance>) -> Option<Stoppable> {
        if self.view.get(target.id).is_none() {
            self.view.put(view::base_candidate(self.state, target));
        }
        self.tasks.push(Stoppable {
            task: PLACEHOLDER_TASK_ID,
            instance: target.id,
            reserved: self.reserved,
            rank: Some(0),
        });
        let victim = scale_in(&self.view, &self.tasks, &self.strategies, 1, self.seed).pop();
        let index = self.tasks.iter().take(self.original_count).position(|task| Some(task.task) == victim);
        if let Some((index, source)) =
            index.and_then(|index| Some((index, self.state.instance(self.tasks[index].instance)?)))
        {
            let mut after = self.spread.clone();
            after.add(target);
            after.remove(source);
            if after.imbalance() < self.spread.imbalance() {
                self.spread = after;
                self.original_count -= 1;
                return Some(self.tasks.remove(index));
            }
        }
        self.tasks.pop();
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::task_definition::NetworkMode;
    use barque_state::builder::Builder;

    #[test]
    fn release_resources_restores_candidate() {
        let mut world = Builder::new("default");
        let instance = world.instance(1, "a", 1024, 1024);
        let web = world.definition("web", 100, 100, &[80]);
        let mut spec = world.state().task_definition(&web).unwrap().spec.clone();
        spec.network_mode = NetworkMode::Awsvpc;
        let request = Request::new(&spec, "service:web", 1).unwrap();
        let cluster = world.key("web").cluster;
        let mut view = view::for_cluster(world.state(), &cluster, &request);
        let remaining = |view: &View| {
            let candidate = view.get(instance).unwrap();
            (candidate.free, candidate.used_ports.len(), candidate.free_interfaces, candidate.task_count)
        };
        let before = remaining(&view);
        assert_eq!(place(&request, &mut view, 1).placed.len(), 1);
        assert_ne!(remaining(&view), before);
        release_resources(&mut view, instance, &request);
        assert_eq!(remaining(&view), before);
    }
}
