//! Decides which tasks of a REPLICA service to start.
//!
//! The primary deployment and the [fallback](crate::deployment::fallback) share the upper bound and the
//! instances. Capacity goes first to the fallback, as far as the lower bound requires, then to the primary
//! deployment, then to the fallback's remaining tasks.

use crate::deployment::rolling::Bounds;
use crate::deployment::{fallback, side_by_side};
use crate::lost::Losses;
use crate::plan::{Note, Plan};
use crate::rng::Rng;
use crate::service::PlanContext;
use crate::service_tasks::{Member, MemberStatus, ServiceTasks, count, deployment_of};
use crate::start::{self, Start};
use crate::throttle::Throttle;
use crate::view::{self, FirstFitPlacer, Placer, PlanPlacer};
use crate::{message, stop};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Deployment, InstanceId, Service, Task, TaskId};
use barque_placement::Request;
use barque_state::fargate::host_sets;

/// The tasks that could not start, and which stops would unblock them.
#[derive(Debug, Default)]
pub(crate) struct Pressure {
    /// Number of tasks that this plan starts.
    pub(crate) started: u32,
    /// Number of primary deployment tasks that could start if other tasks stopped.
    pub(crate) blocked: u32,
    /// Number of primary deployment tasks that fit on no instance.
    pub(crate) unplaced: u32,
    /// Whether primary deployment tasks fit only on suspect instances and are waiting for the retry backoff.
    pub(crate) is_delayed: bool,
    /// Number of fallback tasks that could not be placed.
    pub(crate) fallback_unplaced: u32,
    /// Whether tasks on DRAINING instances have no pending replacement and may be stopped down to the lower
    /// bound.
    pub(crate) may_drain: bool,
    /// Whether a task of the revision that replaces unhealthy tasks is not RUNNING yet.
    pub(crate) is_replacement_starting: bool,
    /// If capacity is the limit, the instances on which stopping a task frees enough of it. `None` if the
    /// upper bound is the limit, in which case any stop helps.
    reclaimable_instances: Option<BTreeSet<InstanceId>>,
}

impl Pressure {
    /// Returns whether stopping a task on this instance unblocks the primary deployment.
    pub(crate) fn is_relieved_by_stop_on(&self, instance: Option<InstanceId>) -> bool {
        self.reclaimable_instances.as_ref().is_none_or(|reclaimable_instances| {
            instance.is_some_and(|id| reclaimable_instances.contains(&id))
        })
    }

    /// Returns whether only the upper bound prevents tasks from starting.
    pub(crate) const fn is_blocked(&self) -> bool {
        self.blocked > 0 && self.reclaimable_instances.is_none()
    }

    fn awaits_capacity(&self) -> bool {
        self.reclaimable_instances
            .as_ref()
            .is_some_and(|reclaimable_instances| !reclaimable_instances.is_empty())
    }
}

/// Inputs of the launch decision.
pub(crate) struct Launch<'c, 'a> {
    pub(crate) subject: &'c PlanContext<'a>,
    pub(crate) service_tasks: &'c ServiceTasks<'a>,
    pub(crate) losses: &'c Losses,
    pub(crate) bounds: Bounds,
    /// Number of members that the plan has not stopped so far.
    pub(crate) remaining: u32,
}

/// Mutable state of a launch decision in progress.
struct Round<'r> {
    plan: &'r mut Plan,
    messages: &'r mut Vec<String>,
    rng: &'r mut Rng,
    placer: &'r dyn Placer,
    /// Number of additional tasks that the upper bound allows.
    slots: u32,
    /// Placed batches, each with a flag that is true if it belongs to the fallback.
    starts: Vec<(Start, bool)>,
}

impl Round<'_> {
    /// Returns whether `request` may compete for an exclusive volume with a task of this round, which the state does not
    /// show yet.
    fn has_taken_volume_of(&self, request: &Request) -> bool {
        let is_exclusive = |request: &Request| request.volumes.as_ref().is_some_and(|it| it.is_exclusive);
        let mut placed = self.starts.iter().filter(|(start, _)| start.count() > 0);
        placed.any(|(start, _)| is_exclusive(&start.request) || is_exclusive(request))
    }
}

impl<'a> Launch<'_, 'a> {
    /// Starts the missing tasks, and stops as many lost tasks as the upper bound requires.
    pub(crate) fn plan(&self, plan: &mut Plan, messages: &mut Vec<String>, rng: &mut Rng) -> Pressure {
        let &Self { service_tasks, losses, bounds, .. } = self;
        let &PlanContext { placer, state, service, primary, now } = self.subject;
        let mut missing = bounds.desired.saturating_sub(service_tasks.retained_count() + losses.held);
        let mut slots = bounds.total_max.saturating_sub(service_tasks.total());
        if losses.frozen > 0 {
            // Frozen tasks may still be running, so they count against the upper bound.
            let free = bounds.total_max.saturating_sub(self.remaining + losses.frozen);
            (missing, slots) = (missing.min(free), slots.min(free));
        }
        if missing == 0 && service_tasks.fallback.is_none() {
            return Pressure::default();
        }
        let throttle = Throttle::new(state, service, primary, now);
        let request = start::request(state, service, primary, missing).filter(|_| missing > 0);
        if request.is_none() && missing > 0 {
            plan.note(Note::Unreadable);
            messages.push(message::unreadable(&service.key));
        }
        let may_start = request.is_some() && throttle.admits(plan, messages);
        let is_idle = !service_tasks.has_pending_retained();
        let should_probe = is_idle && !throttle.is_failed && (slots == 0 || service_tasks.fallback.is_some());
        let misfit = request
            .as_ref()
            .filter(|_| should_probe)
            .and_then(|request| self.unplaceable(request, &throttle));
        let cannot_succeed = throttle.is_failed || misfit.is_some() || request.is_none() && missing > 0;
        let (urgent, needed) = self.fallback_demand(cannot_succeed, may_start || missing == 0, &throttle);
        let healer = self.fallback_service().filter(|_| needed > 0);
        let scratch = PlanPlacer::default();
        let placer: &dyn Placer = if healer.is_some() { &scratch } else { placer };
        let mut round = Round { plan, messages, rng, placer, slots, starts: Vec::new() };

        // Reserve one slot for the primary deployment. Otherwise a fallback that keeps failing would block
        // the deployment that fixes it.
        let reserved = u32::from(may_start && is_idle && !cannot_succeed);
        let mut fallback_placed =
            self.place_fallback(&mut round, healer.as_ref(), urgent.min(slots.saturating_sub(reserved)));
        let mut pressure = Pressure::default();
        if let Some(start) = misfit.filter(|_| may_start) {
            (pressure.unplaced, pressure.reclaimable_instances) = (missing, Some(BTreeSet::new()));
            pressure.blocked = missing;
            round.starts.push((start, false));
        } else if let Some(request) =
            request.filter(|_| may_start || needed > fallback_placed && !cannot_succeed)
        {
            pressure = self.place_primary(&mut round, request, &throttle, may_start);
        }
        if !pressure.awaits_capacity() {
            fallback_placed += self.place_fallback(&mut round, healer.as_ref(), needed - fallback_placed);
        }
        if !may_start {
            pressure = Pressure::default();
        }
        pressure.fallback_unplaced = needed - fallback_placed;
        self.commit(round, healer.as_ref(), &mut pressure);
        pressure
    }

    /// Places the primary deployment's missing tasks. If they may not start yet, this only reserves their
    /// capacity so that the fallback cannot take it.
    fn place_primary(
        &self,
        round: &mut Round<'_>,
        request: Request,
        throttle: &Throttle<'_>,
        may_start: bool,
    ) -> Pressure {
        let &PlanContext { state, service, primary, .. } = self.subject;
        let missing = request.count;
        let mut pressure = Pressure { blocked: missing.saturating_sub(round.slots), ..Pressure::default() };
        if round.slots == 0 || round.has_taken_volume_of(&request) {
            return pressure;
        }
        let outgoing = self.outgoing(round, |member| member.retained, false);
        let request =
            Request { count: missing.min(round.slots), outgoing, penalties: throttle.penalties(), ..request };
        let mut start = Start::place(round.placer, (state, service, primary), request, round.rng.next_u64());
        let delayed = throttle.remove_throttled(round.plan, round.messages, &mut start);
        pressure.unplaced = start.failure.as_ref().map_or(0, |refusal| refusal.count);
        pressure.is_delayed = delayed > 0;
        if pressure.unplaced + delayed > 0 {
            pressure.blocked += pressure.unplaced + delayed;
            pressure.reclaimable_instances =
                Some(self.reclaimable_instances(&start.request, throttle).collect());
        }
        if may_start {
            round.slots -= start.count();
            round.starts.push((start, false));
        }
        pressure
    }

    /// Returns how many tasks the fallback must start to meet the lower bound, and how many it should start
    /// in total.
    fn fallback_demand(
        &self,
        cannot_succeed: bool,
        is_progressing: bool,
        throttle: &Throttle<'_>,
    ) -> (u32, u32) {
        let Bounds { desired, healthy_min, total_max } = self.bounds;
        let service_tasks = self.service_tasks;
        if service_tasks.fallback.is_none() {
            return (0, 0);
        }
        let shortfall = |total: u32| total.saturating_sub(service_tasks.healthy_retained_count());
        // A deployment in progress stops old tasks until all new ones fit under the upper bound. Do not
        // restart those.
        let surge_limit = if cannot_succeed { desired } else { total_max.saturating_sub(desired) };
        let mut target = shortfall(desired).min(surge_limit).max(shortfall(healthy_min));
        let present = service_tasks.count(|member| member.stand_in) + self.losses.held_previous;
        if target > present && !cannot_succeed && !throttle.is_failing() {
            // An update that also scales out takes its additional tasks from the new revision, as long as
            // they start successfully.
            target = target.min(fallback::count_before(self.subject.state, self.subject.service));
        }
        let needed = target.saturating_sub(present);
        let draining = service_tasks
            .count(|member| is_progressing && member.serves() && !member.retained && !member.stand_in);
        (needed.min(shortfall(healthy_min).saturating_sub(present + draining)), needed)
    }

    /// Returns a copy of the service with the fallback as its only deployment, used to launch fallback tasks.
    fn fallback_service(&self) -> Option<Service> {
        let service = self.subject.service;
        let is_fallback = |deployment: &&Deployment| Some(deployment.id) == self.service_tasks.fallback;
        service.deployments.iter().find(is_fallback).map(|fallback| side_by_side::isolated(service, fallback))
    }

    /// Places up to `max_count` fallback tasks and returns how many were placed.
    fn place_fallback(&self, round: &mut Round<'_>, healer: Option<&Service>, max_count: u32) -> u32 {
        let &PlanContext { state, now, .. } = self.subject;
        let max_count = max_count.min(round.slots);
        let Some((service, fallback)) = healer.and_then(|service| Some((service, service.primary()?))) else {
            return 0;
        };
        let Some(request) = start::request(state, service, fallback, max_count).filter(|_| max_count > 0)
        else {
            return 0;
        };

        if round.has_taken_volume_of(&request) {
            return 0;
        }

        let throttle = Throttle::new(state, service, fallback, now);
        if !throttle.admits(round.plan, round.messages) {
            return 0;
        }
        let outgoing =
            self.outgoing(round, |member| member.stand_in || member.is_retained_and_healthy(), true);
        let request = Request { outgoing, penalties: throttle.penalties(), ..request };
        let mut start = Start::place(round.placer, (state, service, fallback), request, round.rng.next_u64());
        throttle.remove_throttled(round.plan, round.messages, &mut start);
        let placed = start.count();
        round.slots -= placed;
        round.starts.push((start, true));
        placed
    }

    fn commit(&self, round: Round<'_>, healer: Option<&Service>, pressure: &mut Pressure) {
        let Round { plan, messages, rng, starts, .. } = round;
        let service_tasks = self.service_tasks;
        let &PlanContext { state, service, now, .. } = self.subject;
        pressure.started = starts.iter().map(|(start, _)| start.count()).sum();
        if !starts.is_empty() {
            let projected_total = self.remaining + count(service_tasks.lost.iter()) + pressure.started;
            let excess = projected_total.saturating_sub(self.bounds.total_max);
            stop::emit(plan, service, &self.losses.select_to_stop(state, service_tasks, excess));
        }
        for (start, is_fallback_batch) in &starts {
            let owner = healer.filter(|_| *is_fallback_batch).unwrap_or(service);
            if let Some(deployment) = owner.primary() {
                start.emit(plan, rng, owner, deployment);
                start.report_unplaced(plan, messages, service, now);
            }
        }
        let has_fallback = service_tasks.fallback.is_some();
        let replaces = |member: &Member<'_>| if has_fallback { member.stand_in } else { member.retained };
        let is_fallback_starting = starts
            .iter()
            .any(|(start, is_fallback_batch)| *is_fallback_batch && start.count() > 0)
            || service_tasks.count(|member| member.stand_in && member.status != MemberStatus::Healthy) > 0;
        let starting =
            service_tasks.count(|member| replaces(member) && member.status == MemberStatus::Starting);
        pressure.is_replacement_starting = pressure.started > 0 || starting > 0;
        let is_unreplaced =
            if has_fallback { !is_fallback_starting } else { pressure.reclaimable_instances.is_some() };
        pressure.may_drain = is_unreplaced && !pressure.awaits_capacity();
    }

    /// Returns the failed placement if the primary deployment fits nowhere even after all old tasks stop, or
    /// `None` if it fits. A task definition that is too large for the instances, or excluded by an attribute,
    /// must not cause a service to lose its running tasks.
    fn unplaceable(&self, request: &Request, throttle: &Throttle<'_>) -> Option<Start> {
        let &PlanContext { state, service, primary, .. } = self.subject;
        if self.reclaimable_instances(request, throttle).next().is_some() {
            return None;
        }
        let start = Start::place(&FirstFitPlacer, (state, service, primary), request.clone(), 0);
        (start.count() == 0).then_some(start)
    }

    /// Returns the instances on which a new task fits once all replaceable tasks have stopped.
    fn reclaimable_instances(
        &self,
        request: &Request,
        throttle: &Throttle<'_>,
    ) -> impl Iterator<Item = InstanceId> {
        let outdated_tasks =
            self.service_tasks.members.iter().filter(|member| !member.retained).map(|member| member.task);
        let leaving = Vec::from_iter(outdated_tasks.chain(self.service_tasks.stopping.iter().copied()));
        let mut by_instance: BTreeMap<InstanceId, Vec<&Task>> = BTreeMap::new();
        for &task in &leaving {
            if let Some(instance) = task.instance.filter(|id| throttle.retry_at(*id).is_none()) {
                by_instance.entry(instance).or_default().push(task);
            }
        }

        let &PlanContext { state, service, primary, .. } = self.subject;
        let cluster = &service.key.cluster;
        let definition = state.task_definition(&primary.definition);
        let volumes = definition.and_then(|it| state.volume_constraint_without(cluster, &it.spec, &leaving));
        let (hosts, request) =
            view::scope(state, cluster, service.launch_type, request.clone().with_volumes(volumes));

        // The old tasks may have another launch type.
        by_instance.retain(|id, _| {
            state.instance(*id).is_some_and(|instance| host_sets(instance).any(|name| *name == hosts))
        });
        by_instance.into_iter().filter_map(move |(id, tasks)| {
            barque_placement::check(&request, &view::candidate_without(state, id, &tasks)?)
                .is_ok()
                .then_some(id)
        })
    }

    /// Counts, per instance, the service's tasks that spreading ignores for a batch: all except the members
    /// that `is_counted` accepts.
    fn outgoing(
        &self,
        round: &Round<'_>,
        is_counted: impl Fn(&Member<'a>) -> bool,
        is_fallback_batch: bool,
    ) -> BTreeMap<InstanceId, u32> {
        let &PlanContext { state, service, .. } = self.subject;
        let members = self.service_tasks.members.iter();
        let ignored: BTreeSet<TaskId> =
            members.filter(|entry| !is_counted(entry)).map(|entry| entry.task.id).collect();
        // The view of a task set, or of one of two side-by-side revisions, does not include the service's
        // other tasks.
        let is_foreign =
            |task: &Task| service.deployments.iter().all(|entry| Some(entry.id) != deployment_of(task));
        let tasks = state.live_tasks_of_service(&service.key).filter(|task| !task.is_terminating());
        let tasks = tasks.filter(|task| ignored.contains(&task.id) || is_foreign(task));
        let placed = round
            .starts
            .iter()
            .filter(|(_, other)| *other != is_fallback_batch)
            .flat_map(|(start, _)| start.instances());
        let mut outgoing = BTreeMap::new();
        for instance in tasks.filter_map(|task| task.instance).chain(placed) {
            *outgoing.entry(instance).or_default() += 1;
        }
        outgoing
    }
}
