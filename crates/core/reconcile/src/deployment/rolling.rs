//! Chooses which tasks a rolling deployment may stop without violating `minimumHealthyPercent`.
//!
//! New tasks start before old ones stop, as far as the upper bound allows. Old tasks then stop as new ones
//! become healthy, never going below the desired count. Only if the upper bound or the instances leave no
//! capacity are old tasks stopped first, down to the lower bound. Draining follows the same rules. Tasks that
//! failed a health check are the only RUNNING tasks that may be stopped below the lower bound.

use crate::launch::Pressure;
use crate::service_tasks::{Member, MemberStatus, ServiceTasks, count, deployment_of};
use crate::view;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use barque_model::id::{InstanceId, TaskId};
use barque_model::{PlacementStrategy, Service, Task};
use barque_placement::{Candidate, Stoppable, View, scale_in};
use barque_state::State;
use core::cmp::Reverse;

/// A service's deployment bounds, as task counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) desired: u32,
    pub(crate) healthy_min: u32,
    pub(crate) total_max: u32,
}

impl Bounds {
    pub(crate) fn of(service: &Service) -> Self {
        let desired = service.desired_count;
        let configuration = &service.deployment_configuration;
        Self {
            desired,
            healthy_min: configuration.healthy_min(desired),
            total_max: configuration.total_max(desired),
        }
    }
}

/// Chooses tasks to stop in two phases: first the surplus and then, once it is known what can start, those
/// that must free capacity.
pub(crate) struct Stops<'c, 'a> {
    service_tasks: &'c ServiceTasks<'a>,
    bounds: Bounds,
    selection: Selection<'c, 'a>,
}

impl<'c, 'a> Stops<'c, 'a> {
    pub(crate) fn new(
        state: &'a State,
        service_tasks: &'c ServiceTasks<'a>,
        bounds: Bounds,
        (strategies, seed): (&'c [PlacementStrategy], u64),
    ) -> Self {
        Self { service_tasks, bounds, selection: Selection::new(state, service_tasks, strategies, seed) }
    }

    /// Returns whether no task has been chosen yet.
    pub(crate) fn is_empty(&self) -> bool {
        self.selection.taken() == 0
    }

    /// Chooses the tasks that the service does not need. `moving` is the number of rebalancing replacements
    /// that are not healthy yet; their originals stop once they are.
    pub(crate) fn take_surplus(&mut self, moving: u32) -> Vec<&'a Task> {
        let Bounds { desired, healthy_min, .. } = self.bounds;
        self.selection.take(u32::MAX, |member| {
            (is_replaceable(member, MemberStatus::Starting) && !member.stand_in).then_some(0)
        });
        // Unhealthy tasks may still serve some requests, so they stop only while enough others run.
        let excess = self.selection.above(desired, |member| member.status != MemberStatus::Starting);
        self.selection.take(excess, |member| {
            is_replaceable(member, MemberStatus::Unhealthy).then(|| u32::from(!member.is_draining()))
        });
        self.take_replaceable(u32::MAX, desired, |_| Some(0));

        // Scale-in order for surplus tasks, which result from a lower count or from replaced tasks that
        // reconnected. The strategies choose, so that the remaining tasks are spread as configured; among
        // equals the newest stops.
        let selection = &mut self.selection;
        let retained_with =
            |member: &Member<'_>, status| (member.retained && member.status == status).then_some(0);
        let mut surplus = self.service_tasks.retained_count().saturating_sub(desired).saturating_sub(moving);
        if moving == 0 && surplus > 0 {
            surplus -= selection.take(surplus, |member| retained_with(member, MemberStatus::Starting));
            let limit = surplus.min(selection.above(healthy_min, Member::is_up));
            surplus -= selection.take(limit, |member| retained_with(member, MemberStatus::Unproven));
        }
        let limit =
            surplus.min(selection.above(healthy_min, |member| member.status == MemberStatus::Healthy));
        selection.take(limit, |member| retained_with(member, MemberStatus::Healthy));
        selection.drain_tasks()
    }

    /// Chooses as many tasks of earlier deployments as the lower bound allows, without waiting for their
    /// replacements.
    pub(crate) fn release(&mut self) -> Vec<&'a Task> {
        let primary = self.service_tasks.primary;
        let is_previous = |member: &Member<'_>| (deployment_of(member.task) != primary).then_some(0);
        self.selection.take(u32::MAX, |member| {
            is_previous(member).filter(|_| member.status == MemberStatus::Unhealthy)
        });
        self.take_replaceable(u32::MAX, self.bounds.healthy_min, is_previous);
        self.selection.drain_tasks()
    }

    /// Chooses tasks to stop so that their replacements can start.
    pub(crate) fn free_capacity(&mut self, pressure: &Pressure) -> Vec<&'a Task> {
        let service_tasks = self.service_tasks;
        let being_freed = count(service_tasks.stopping.iter()) + self.selection.taken();
        let mut shortfall = pressure.blocked.saturating_sub(being_freed);
        let helps = |member: &Member<'_>| pressure.is_relieved_by_stop_on(member.task.instance);
        let drains = |member: &Member<'_>| pressure.may_drain && member.is_draining();

        // Below the lower bound, an unhealthy task is stopped only after the previous one's replacement is
        // running.
        let is_replacing = being_freed > 0 || pressure.is_replacement_starting;
        let is_below =
            service_tasks.count(|member| member.status == MemberStatus::Healthy) < self.bounds.healthy_min;
        let limit = (pressure.blocked + pressure.fallback_unplaced).saturating_sub(being_freed);
        let limit = if is_below { limit.min(u32::from(!is_replacing)) } else { limit };
        let unhealthy = self.selection.take(limit, |member| {
            let should_stop = helps(member) || drains(member) || pressure.fallback_unplaced > 0;
            (is_replaceable(member, MemberStatus::Unhealthy) && should_stop)
                .then(|| u32::from(!member.is_draining()))
        });
        shortfall = shortfall.saturating_sub(unhealthy);

        // If the new task must take the old one's place, free capacity in the zones with the fewest new
        // tasks.
        let mut retained_per_zone: BTreeMap<&str, u32> = BTreeMap::new();
        if shortfall > 0 && pressure.unplaced > 0 {
            let hosts = service_tasks
                .members
                .iter()
                .filter(|member| member.retained)
                .filter_map(|member| member.instance);
            hosts.for_each(|instance| *retained_per_zone.entry(instance.zone()).or_default() += 1);
        }
        let rank = |member: &Member<'_>| retained_per_zone.get(member.instance?.zone()).copied();
        let floor = self.bounds.healthy_min;
        self.take_replaceable(shortfall, floor, |member| {
            helps(member).then(|| rank(member).unwrap_or_default())
        });
        self.take_replaceable(u32::MAX, floor, |member| drains(member).then_some(0));
        self.selection.drain_tasks()
    }

    /// Chooses up to `limit` replaceable tasks that have a rank, least valuable first, while `floor` others
    /// remain. Unhealthy tasks are not considered.
    fn take_replaceable(&mut self, mut limit: u32, floor: u32, rank: impl Fn(&Member<'_>) -> Option<u32>) {
        let primary = self.service_tasks.primary;
        let fallback = self.service_tasks.fallback;
        let is_current = |member: &Member<'_>| deployment_of(member.task) == primary;
        // Stand-ins stop last, and those of the working revision after those of other revisions.
        let order = |member: &Member<'_>| {
            let class = u32::from(member.stand_in)
                + u32::from(member.stand_in && deployment_of(member.task) == fallback);
            Some((class << 16) | rank(member)?)
        };
        // A stand-in that is not healthy yet replaces a task that may still be running. It stops only if it
        // would not be started again.
        let is_settled = |member: &Member<'_>| member.is_retained_and_healthy() || member.stand_in;
        type Filter<'f> = &'f dyn Fn(&Member<'_>) -> bool;
        let classes: [(MemberStatus, Filter<'_>, Filter<'_>); 5] = [
            (MemberStatus::Starting, &|member| member.stand_in, &is_settled),
            (MemberStatus::Unproven, &is_current, &|member| member.is_up()),
            (MemberStatus::Unproven, &|member| !member.stand_in, &|member| member.serves()),
            (MemberStatus::Unproven, &|member| member.stand_in, &|member| {
                is_settled(member) && member.is_up()
            }),
            (MemberStatus::Healthy, &|_| true, &|member| member.status == MemberStatus::Healthy),
        ];
        for (status, is_in_class, remains) in classes {
            let should_stop = |member: &Member<'_>| is_replaceable(member, status) && is_in_class(member);
            if limit > 0 && self.service_tasks.members.iter().any(should_stop) {
                let excess = limit.min(self.selection.above(floor, remains));
                limit -= self.selection.take(excess, |member| order(member).filter(|_| should_stop(member)));
            }
        }
    }
}

/// Returns whether a member has the given status and is to be replaced.
fn is_replaceable(member: &Member<'_>, status: MemberStatus) -> bool {
    !member.retained && member.status == status
}

/// Selects members group by group, each group in scale-in order.
struct Selection<'c, 'a> {
    state: &'a State,
    service_tasks: &'c ServiceTasks<'a>,
    /// The members, newest first; built on first use.
    members: Vec<&'c Member<'a>>,
    /// A view of the members' instances; built on first use.
    view: Option<View>,
    strategies: &'c [PlacementStrategy],
    seed: u64,
    chosen: BTreeSet<TaskId>,
    drained: BTreeSet<TaskId>,
}

impl<'c, 'a> Selection<'c, 'a> {
    fn new(
        state: &'a State,
        service_tasks: &'c ServiceTasks<'a>,
        strategies: &'c [PlacementStrategy],
        seed: u64,
    ) -> Self {
        let members = Vec::new();
        let chosen = BTreeSet::new();
        let drained = BTreeSet::new();
        Self { state, service_tasks, members, view: None, strategies, seed, chosen, drained }
    }

    /// Selects up to `limit` members that have a rank, and returns their number.
    fn take(&mut self, limit: u32, rank: impl Fn(&Member<'_>) -> Option<u32>) -> u32 {
        // Fast path: usually there is nothing to choose from, and thousands of services are planned in a row.
        if limit == 0 || !self.service_tasks.members.iter().any(|member| rank(member).is_some()) {
            return 0;
        }
        if self.members.is_empty() {
            self.members = self.service_tasks.members.iter().collect();
            self.members.sort_by_key(|member| (Reverse(member.task.times.created_at), member.task.id));
        }
        let state = self.state;
        let members = &self.members;
        let view = self.view.get_or_insert_with(|| {
            let hosts: BTreeSet<InstanceId> =
                members.iter().filter_map(|member| member.task.instance).collect();
            let candidate = |id: InstanceId| -> Option<Candidate> {
                Some(view::base_candidate(state, state.instance(id)?))
            };
            View::new(hosts.into_iter().filter_map(candidate))
        });
        let rest = self.members.iter().filter(|member| !self.chosen.contains(&member.task.id));
        // Waiting tasks are on no instance, so no strategy applies and they stop first.
        let waiting = rest.clone().filter(|member| member.task.is_waiting() && rank(member).is_some());
        let mut taken: Vec<TaskId> = waiting.map(|member| member.task.id).take(limit as usize).collect();
        let stoppable = |member: &&Member<'_>| {
            Some(Stoppable {
                task: member.task.id,
                instance: member.task.instance?,
                reserved: member.task.reserved,
                rank: rank(member).filter(|_| !member.protected),
            })
        };
        let tasks: Vec<Stoppable> = rest.filter_map(stoppable).collect();
        let limit = limit - count(taken.iter());
        taken.extend(scale_in(view, &tasks, self.strategies, limit, self.seed));
        let number = count(taken.iter());
        self.chosen.extend(taken);
        number
    }

    /// Returns by how many the matching, unselected members exceed `floor`.
    fn above(&self, floor: u32, matches: impl Fn(&Member<'a>) -> bool) -> u32 {
        self.service_tasks
            .count(|member| matches(member) && !self.chosen.contains(&member.task.id))
            .saturating_sub(floor)
    }

    fn taken(&self) -> u32 {
        count(self.chosen.iter())
    }

    /// Returns the tasks selected since the previous call.
    fn drain_tasks(&mut self) -> Vec<&'a Task> {
        let is_new = |id: &TaskId| self.chosen.contains(id) && !self.drained.contains(id);
        let tasks: Vec<&Task> =
            self.members.iter().map(|member| member.task).filter(|task| is_new(&task.id)).collect();
        self.drained.extend(tasks.iter().map(|task| task.id));
        tasks
    }
}

#[cfg(test)]
mod tests {
    use barque_model::DeploymentConfiguration;

    /// Returns how many tasks a converged service of `desired` tasks may start in addition, and how many it
    /// may stop.
    fn check(min: u32, max: u32, desired: u32) -> (u32, u32) {
        let configuration = DeploymentConfiguration::between(min, max);
        let healthy_min = configuration.healthy_min(desired);
        let total_max = configuration.total_max(desired);
        (total_max - desired, desired - healthy_min)
    }

    #[test]
    fn bounds_match_ecs_examples() {
        assert_eq!(check(50, 200, 4).1, 2);
        assert_eq!(check(75, 200, 2).1, 0);
        assert_eq!(check(100, 200, 4).0, 4);
        assert_eq!(check(100, 125, 3).0, 0);
    }
}
