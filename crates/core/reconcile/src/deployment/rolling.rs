//! A rolling deployment: which tasks may stop, so that never fewer run than `minimumHealthyPercent` asks for.
//!
//! New tasks start before old ones stop as long as the upper bound has room. Old ones then stop as new ones become
//! healthy, never below the full count. Only where the upper bound, or the instances, leave no room are old tasks
//! stopped first, down to the lower bound. Draining follows the same rules. Tasks that failed a health check are the
//! only RUNNING ones that may be stopped below the lower bound.

use crate::census::{Census, Member, Standing, count, deployment_of};
use crate::launch::Pressure;
use crate::view;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use barque_model::id::{InstanceId, TaskId};
use barque_model::{PlacementStrategy, Service, Task};
use barque_placement::{Candidate, Stoppable, View, scale_in};
use barque_state::State;
use core::cmp::Reverse;

/// The bounds in numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) desired: u32,
    pub(crate) healthy_min: u32,
    pub(crate) total_max: u32,
}

impl Bounds {
    pub(crate) fn of(service: &Service) -> Self {
        let (desired, configuration) = (service.desired_count, &service.deployment_configuration);
        Self {
            desired,
            healthy_min: configuration.healthy_min(desired),
            total_max: configuration.total_max(desired),
        }
    }
}

/// Tasks to stop, chosen in two steps: what may stop anyhow, then, once it is known what can start, what must make room.
pub(crate) struct Stops<'c, 'a> {
    census: &'c Census<'a>,
    bounds: Bounds,
    choice: Choice<'c, 'a>,
}

impl<'c, 'a> Stops<'c, 'a> {
    pub(crate) fn new(
        state: &'a State,
        census: &'c Census<'a>,
        bounds: Bounds,
        (strategies, seed): (&'c [PlacementStrategy], u64),
    ) -> Self {
        Self { census, bounds, choice: Choice::new(state, census, strategies, seed) }
    }

    /// Whether no task was chosen so far.
    pub(crate) fn is_empty(&self) -> bool {
        self.choice.taken() == 0
    }

    /// Tasks that the service does not need. So many `moving` ones are not healthy yet and let others go once they are.
    pub(crate) fn spare(&mut self, moving: u32) -> Vec<&'a Task> {
        let Bounds { desired, healthy_min, .. } = self.bounds;
        self.choice.take(u32::MAX, |member| {
            (is_leaver(member, Standing::Starting) && !member.stand_in).then_some(0)
        });
        // Unhealthy tasks may still serve some requests: they go only while enough others run.
        let excess = self.choice.above(desired, |member| member.standing != Standing::Starting);
        self.choice.take(excess, |member| {
            is_leaver(member, Standing::Unhealthy).then(|| u32::from(!member.is_draining()))
        });
        self.take_leavers(u32::MAX, desired, |_| Some(0));

        // What is too many: scaled in, or back after having been replaced. Strategies choose, so that what stays is
        // spread as the service wants it, whichever was the original; among equals the newest goes.
        let choice = &mut self.choice;
        let keeper =
            |member: &Member<'_>, standing| (member.keeper && member.standing == standing).then_some(0);
        let mut surplus = self.census.keepers().saturating_sub(desired).saturating_sub(moving);
        if moving == 0 && surplus > 0 {
            surplus -= choice.take(surplus, |member| keeper(member, Standing::Starting));
            let most = surplus.min(choice.above(healthy_min, Member::is_up));
            surplus -= choice.take(most, |member| keeper(member, Standing::Unproven));
        }
        let most = surplus.min(choice.above(healthy_min, |member| member.standing == Standing::Healthy));
        choice.take(most, |member| keeper(member, Standing::Healthy));
        choice.drain_tasks()
    }

    /// Tasks of former deployments, when their successors are not waited for: as many as the lower bound lets go.
    pub(crate) fn release(&mut self) -> Vec<&'a Task> {
        let primary = self.census.primary;
        let former = |member: &Member<'_>| (deployment_of(member.task) != primary).then_some(0);
        self.choice
            .take(u32::MAX, |member| former(member).filter(|_| member.standing == Standing::Unhealthy));
        self.take_leavers(u32::MAX, self.bounds.healthy_min, former);
        self.choice.drain_tasks()
    }

    /// Tasks that go so that others can come.
    pub(crate) fn make_room(&mut self, pressure: &Pressure) -> Vec<&'a Task> {
        let census = self.census;
        let coming_free = count(census.going.iter()) + self.choice.taken();
        let mut room = pressure.wanted.saturating_sub(coming_free);
        let helps = |member: &Member<'_>| pressure.is_relieved_at(member.task.instance);
        let drains = |member: &Member<'_>| pressure.drains && member.is_draining();

        // Below the lower bound, an unhealthy task goes only after the replacement of the previous one runs.
        let is_replacing = coming_free > 0 || pressure.is_replacement_starting;
        let is_below = census.count(|member| member.standing == Standing::Healthy) < self.bounds.healthy_min;
        let most = (pressure.wanted + pressure.unhealed).saturating_sub(coming_free);
        let most = if is_below { most.min(u32::from(!is_replacing)) } else { most };
        let unhealthy = self.choice.take(most, |member| {
            let goes = helps(member) || drains(member) || pressure.unhealed > 0;
            (is_leaver(member, Standing::Unhealthy) && goes).then(|| u32::from(!member.is_draining()))
        });
        room = room.saturating_sub(unhealthy);

        // If the new task must go where the old one was, room is made in the zones that have the fewest new tasks.
        let mut keepers: BTreeMap<&str, u32> = BTreeMap::new();
        if room > 0 && pressure.unplaced > 0 {
            let hosts = census.members.iter().filter(|member| member.keeper).filter_map(|it| it.instance);
            hosts.for_each(|instance| *keepers.entry(instance.zone()).or_default() += 1);
        }
        let rank = |member: &Member<'_>| keepers.get(member.instance?.zone()).copied();
        let floor = self.bounds.healthy_min;
        self.take_leavers(room, floor, |member| helps(member).then(|| rank(member).unwrap_or_default()));
        self.take_leavers(u32::MAX, floor, |member| drains(member).then_some(0));
        self.choice.drain_tasks()
    }

    /// Takes up to `most` of the tasks that are to be replaced and have a rank, the least valuable first, as long as
    /// `floor` others remain. Unhealthy tasks are not considered.
    fn take_leavers(&mut self, mut most: u32, floor: u32, rank: impl Fn(&Member<'_>) -> Option<u32>) {
        let (primary, fallback) = (self.census.primary, self.census.fallback);
        let is_current = |member: &Member<'_>| deployment_of(member.task) == primary;
        // Stand-ins go last, and those of the working revision after those of other revisions.
        let order = |member: &Member<'_>| {
            let class = u32::from(member.stand_in)
                + u32::from(member.stand_in && deployment_of(member.task) == fallback);
            Some((class << 16) | rank(member)?)
        };
        // A stand-in that is not healthy yet replaces a task that may still run. It goes only if it would not be started again.
        let is_settled = |member: &Member<'_>| member.is_well() || member.stand_in;
        type Filter<'f> = &'f dyn Fn(&Member<'_>) -> bool;
        let classes: [(Standing, Filter<'_>, Filter<'_>); 5] = [
            (Standing::Starting, &|it| it.stand_in, &is_settled),
            (Standing::Unproven, &is_current, &|it| it.is_up()),
            (Standing::Unproven, &|it| !it.stand_in, &|it| it.serves()),
            (Standing::Unproven, &|it| it.stand_in, &|it| is_settled(it) && it.is_up()),
            (Standing::Healthy, &|_| true, &|it| it.standing == Standing::Healthy),
        ];
        for (standing, is_in_class, remains) in classes {
            let goes = |member: &Member<'_>| is_leaver(member, standing) && is_in_class(member);
            if most > 0 && self.census.members.iter().any(goes) {
                let excess = most.min(self.choice.above(floor, remains));
                most -= self.choice.take(excess, |member| order(member).filter(|_| goes(member)));
            }
        }
    }
}

/// Whether a task of this standing is to be replaced.
fn is_leaver(member: &Member<'_>, standing: Standing) -> bool {
    !member.keeper && member.standing == standing
}

/// Tasks taken out of the members one group after the other, each group in the order of scaling in.
struct Choice<'c, 'a> {
    state: &'a State,
    census: &'c Census<'a>,
    /// Newest first, once somebody has to choose between them.
    members: Vec<&'c Member<'a>>,
    /// The instances of the members, once somebody has to choose between them.
    view: Option<View>,
    strategies: &'c [PlacementStrategy],
    seed: u64,
    chosen: BTreeSet<TaskId>,
    told: BTreeSet<TaskId>,
}

impl<'c, 'a> Choice<'c, 'a> {
    fn new(state: &'a State, census: &'c Census<'a>, strategies: &'c [PlacementStrategy], seed: u64) -> Self {
        let (members, chosen, told) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        Self { state, census, members, view: None, strategies, seed, chosen, told }
    }

    /// Takes up to `most` of those with a rank; answers how many it were.
    fn take(&mut self, most: u32, rank: impl Fn(&Member<'_>) -> Option<u32>) -> u32 {
        // As a rule there is nothing to choose from, and a thousand services are planned in a row.
        if most == 0 || !self.census.members.iter().any(|member| rank(member).is_some()) {
            return 0;
        }
        if self.members.is_empty() {
            self.members = self.census.members.iter().collect();
            self.members.sort_by_key(|member| (Reverse(member.task.times.created_at), member.task.id));
        }
        let state = self.state;
        let members = &self.members;
        let view = self.view.get_or_insert_with(|| {
            let hosts: BTreeSet<InstanceId> =
                members.iter().filter_map(|member| member.task.instance).collect();
            let candidate =
                |id: InstanceId| -> Option<Candidate> { Some(view::bare(state, state.instance(id)?)) };
            View::new(hosts.into_iter().filter_map(candidate))
        });
        let rest = self.members.iter().filter(|member| !self.chosen.contains(&member.task.id));
        // What waits for capacity is on no instance, so that no strategy has a say: it goes first.
        let waiting = rest.clone().filter(|member| member.task.is_waiting() && rank(member).is_some());
        let mut taken: Vec<TaskId> = waiting.map(|member| member.task.id).take(most as usize).collect();
        let stoppable = |member: &&Member<'_>| {
            Some(Stoppable {
                task: member.task.id,
                instance: member.task.instance?,
                reserved: member.task.reserved,
                rank: rank(member).filter(|_| !member.protected),
            })
        };
        let tasks: Vec<Stoppable> = rest.filter_map(stoppable).collect();
        let most = most - count(taken.iter());
        taken.extend(scale_in(view, &tasks, self.strategies, most, self.seed));
        let number = count(taken.iter());
        self.chosen.extend(taken);
        number
    }

    /// How many more than `floor` of the members that were not taken match.
    fn above(&self, floor: u32, matches: impl Fn(&Member<'a>) -> bool) -> u32 {
        self.census
            .count(|member| matches(member) && !self.chosen.contains(&member.task.id))
            .saturating_sub(floor)
    }

    fn taken(&self) -> u32 {
        count(self.chosen.iter())
    }

    /// What was chosen since the last time.
    fn drain_tasks(&mut self) -> Vec<&'a Task> {
        let is_new = |id: &TaskId| self.chosen.contains(id) && !self.told.contains(id);
        let tasks: Vec<&Task> =
            self.members.iter().map(|member| member.task).filter(|task| is_new(&task.id)).collect();
        self.told.extend(tasks.iter().map(|task| task.id));
        tasks
    }
}

#[cfg(test)]
mod tests {
    use barque_model::DeploymentConfiguration;

    /// What a whole service of `desired` healthy tasks may start beside them, and how many of them may stop.
    fn check(min: u32, max: u32, desired: u32) -> (u32, u32) {
        let configuration = DeploymentConfiguration::between(min, max);
        let (healthy_min, total_max) = (configuration.healthy_min(desired), configuration.total_max(desired));
        (total_max - desired, desired - healthy_min)
    }

    #[test]
    fn the_bounds_are_those_of_ecs_worked_examples() {
        assert_eq!(check(50, 200, 4).1, 2);
        assert_eq!(check(75, 200, 2).1, 0);
        assert_eq!(check(100, 200, 4).0, 4);
        assert_eq!(check(100, 125, 3).0, 0);
    }
}
