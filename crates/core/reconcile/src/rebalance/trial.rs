//! Moves tried out: what scaling in would do once a new task is healthy.

use super::spread::Spread;
use crate::capacity::machines_to_come;
use crate::census::{Census, Member};
use crate::{start, view};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{InstanceId, ServiceKey, TaskId};
use barque_model::{ContainerInstance, PlacementStrategy, Resources, Service, Timestamp};
use barque_placement::{Request, Stoppable, View, place, scale_in, service_strategies};
use barque_state::State;

/// Most moves that [`moves`] shows: enough to see where it goes.
const SHOWN_MAX: usize = 100;

/// Stands for tasks that do not exist yet. Ids are drawn at random: none is the very last.
const NEW: TaskId = TaskId(u128::MAX);

/// A task that would stop, and where its successor would start before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The task that goes.
    pub task: TaskId,
    /// Its instance.
    pub from: InstanceId,
    /// That of the new task. One of launch type `FARGATE` has none before it starts: this is what would come for it.
    pub to: Arc<ContainerInstance>,
}

/// The moves that would make a service even, up to 100 of them, in their order. Whether it is to be rebalanced at all, and
/// whether it is at rest, does not matter here.
#[must_use]
pub fn moves(state: &State, key: &ServiceKey, now: Timestamp, seed: u64) -> Vec<Move> {
    let mut moves = Vec::new();
    let Some(service) = state.service(key) else { return moves };
    let Some(primary) = service.primary() else { return moves };
    let Some(request) = start::request(state, service, primary, 1) else { return moves };
    let census = Census::take(state, service, now);
    let spread = Spread::of(state, service, census.members.iter().filter(|member| member.keeper));
    let to_come = machines_to_come(service, &request);
    let mut trial = Trial::new(state, service, spread, &census, seed);
    let mut view = view::of_cluster(state, &key.cluster, &request);
    while moves.len() < SHOWN_MAX {
        let next = if to_come.is_empty() {
            trial.spread.uneven_parts().into_iter().find_map(|zone| {
                let placed = place(&start::within(request.clone(), zone), &mut view, seed).placed;
                let to = state.instance(placed.first()?.instance)?;
                let gone = trial.shift(to);
                give_back(&mut view, gone.map_or(to.id, |gone| gone.instance), &request);
                Some((gone?, to))
            })
        } else {
            trial.spread.emptiest().and_then(|zone| {
                let to = to_come.iter().find(|machine| machine.zone() == zone)?;
                Some((trial.shift(to)?, to))
            })
        };
        let Some((gone, to)) = next else { break };
        moves.push(Move { task: gone.task, from: gone.instance, to: Arc::clone(to) });
    }
    moves
}

/// Takes a task of the request off an instance again.
fn give_back(view: &mut View, instance: InstanceId, request: &Request) {
    let Some(mut candidate) = view.get(instance).cloned() else { return };
    view::uncharge(&mut candidate, request.resources, &request.ports, &request.group);
    candidate.devices = candidate.devices.plus(&request.devices);
    candidate.free_interfaces += request.interfaces;
    view.put(candidate);
}

/// The tasks of a service as they would stand after some moves.
pub(super) struct Trial<'a> {
    state: &'a State,
    pub(super) spread: Spread<'a>,
    /// The instances of the tasks.
    view: View,
    /// Those that are there, then those that came by moves.
    tasks: Vec<Stoppable>,
    /// How many of them were there before.
    old: usize,
    strategies: Vec<PlacementStrategy>,
    reserved: Resources,
    seed: u64,
}

impl<'a> Trial<'a> {
    pub(super) fn new(
        state: &'a State,
        service: &Service,
        spread: Spread<'a>,
        census: &Census<'a>,
        seed: u64,
    ) -> Self {
        let keepers = || census.members.iter().filter(|member| member.keeper);
        let stoppable = |member: &Member<'a>| {
            let rank = (member.is_well() && !member.protected).then_some(0);
            let (task, instance) = (member.task.id, member.task.instance?);
            Some(Stoppable { task, instance, reserved: member.task.reserved, rank })
        };
        let tasks: Vec<Stoppable> = keepers().filter_map(stoppable).collect();
        let hosts: BTreeSet<InstanceId> = tasks.iter().map(|task| task.instance).collect();
        let hosts = hosts.into_iter().filter_map(|id| state.instance(id));
        Self {
            state,
            spread,
            view: View::new(hosts.map(|instance| view::bare(state, instance))),
            old: tasks.len(),
            strategies: service_strategies(&service.placement_strategy),
            reserved: tasks.first().map(|task| task.reserved).unwrap_or_default(),
            tasks,
            seed,
        }
    }

    /// Adds a task on an instance and takes one away where scaling in would. Answers which, if the service is more even
    /// then; if not, nothing has moved.
    pub(super) fn shift(&mut self, to: &'a Arc<ContainerInstance>) -> Option<Stoppable> {
        if self.view.get(to.id).is_none() {
            self.view.put(view::bare(self.state, to));
        }
        self.tasks.push(Stoppable { task: NEW, instance: to.id, reserved: self.reserved, rank: Some(0) });
        let leaver = scale_in(&self.view, &self.tasks, &self.strategies, 1, self.seed).pop();
        let at = self.tasks.iter().take(self.old).position(|task| Some(task.task) == leaver);
        if let Some((at, from)) = at.and_then(|at| Some((at, self.state.instance(self.tasks[at].instance)?)))
        {
            let mut after = self.spread.clone();
            after.add(to);
            after.remove(from);
            if after.roughness() < self.spread.roughness() {
                self.spread = after;
                self.old -= 1;
                return Some(self.tasks.remove(at));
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
    fn what_a_task_took_is_given_back_whole() {
        let mut world = Builder::new("default");
        let instance = world.instance(1, "a", 1024, 1024);
        let web = world.definition("web", 100, 100, &[80]);
        let mut spec = world.state().task_definition(&web).unwrap().spec.clone();
        spec.network_mode = NetworkMode::Awsvpc;
        let request = Request::new(&spec, "service:web", 1).unwrap();
        let cluster = world.key("web").cluster;
        let mut view = view::of_cluster(world.state(), &cluster, &request);
        let left = |view: &View| {
            let candidate = view.get(instance).unwrap();
            (candidate.free, candidate.taken_ports.len(), candidate.free_interfaces, candidate.task_count)
        };
        let before = left(&view);
        assert_eq!(place(&request, &mut view, 1).placed.len(), 1);
        assert_ne!(left(&view), before);
        give_back(&mut view, instance, &request);
        assert_eq!(left(&view), before);
    }
}
