//! Decides which tasks of a REPLICA service start.
//!
//! The primary deployment and the [fallback](crate::deployment::fallback) share the upper bound and the instances. Room goes
//! first to the fallback as far as the lower bound needs it, then to the primary deployment, then to the rest of the fallback.

use crate::census::{Census, Member, Standing, count, deployment_of};
use crate::deployment::rolling::Bounds;
use crate::deployment::{apart, fallback};
use crate::draw::Draw;
use crate::lost::Losses;
use crate::plan::{Note, Plan};
use crate::service::Subject;
use crate::start::{self, Start};
use crate::throttle::Throttle;
use crate::view::{self, Fresh, Placer, Scratch};
use crate::{message, stop};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Deployment, InstanceId, Service, Task, TaskId};
use barque_placement::Request;

/// What could not start, and which stops would help.
#[derive(Debug, Default)]
pub(crate) struct Pressure {
    /// Tasks that this plan starts.
    pub(crate) started: u32,
    /// Tasks of the primary deployment that could start if others stopped.
    pub(crate) wanted: u32,
    /// Tasks of the primary deployment that fit on no instance.
    pub(crate) unplaced: u32,
    /// Tasks of the primary deployment have room only on suspect instances, and wait for their next try.
    pub(crate) is_delayed: bool,
    /// Tasks of the fallback that found no room.
    pub(crate) unhealed: u32,
    /// Tasks on DRAINING instances have no replacement coming, and may stop down to the lower bound.
    pub(crate) drains: bool,
    /// A task of the revision that replaces unhealthy ones is not RUNNING yet.
    pub(crate) is_replacement_starting: bool,
    /// If the instances lack room, those on which stopping a task helps. `None` if the upper bound does, which any stop helps.
    yielding: Option<BTreeSet<InstanceId>>,
}

impl Pressure {
    /// Whether stopping a task on this instance helps the primary deployment.
    pub(crate) fn is_relieved_at(&self, instance: Option<InstanceId>) -> bool {
        self.yielding.as_ref().is_none_or(|yielding| instance.is_some_and(|id| yielding.contains(&id)))
    }

    /// Whether only the upper bound keeps tasks from starting.
    pub(crate) const fn is_blocked(&self) -> bool {
        self.wanted > 0 && self.yielding.is_none()
    }

    fn awaits_room(&self) -> bool {
        self.yielding.as_ref().is_some_and(|yielding| !yielding.is_empty())
    }
}

/// What the decision is based on.
pub(crate) struct Launch<'c, 'a> {
    pub(crate) subject: &'c Subject<'a>,
    pub(crate) census: &'c Census<'a>,
    pub(crate) losses: &'c Losses,
    pub(crate) bounds: Bounds,
    /// Members that the plan does not stop so far.
    pub(crate) staying: u32,
}

/// The decision as it is being made.
struct Round<'r> {
    plan: &'r mut Plan,
    messages: &'r mut Vec<String>,
    draw: &'r mut Draw,
    placer: &'r dyn Placer,
    /// Tasks that the upper bound still admits.
    slots: u32,
    /// Placed tasks, each batch with whether it belongs to the fallback.
    starts: Vec<(Start, bool)>,
}

impl<'a> Launch<'_, 'a> {
    /// Starts what is missing, and gives up as many lost tasks as the upper bound asks for.
    pub(crate) fn plan(&self, plan: &mut Plan, messages: &mut Vec<String>, draw: &mut Draw) -> Pressure {
        let &Self { census, losses, bounds, .. } = self;
        let &Subject { placer, state, service, primary, now } = self.subject;
        let mut missing = bounds.desired.saturating_sub(census.keepers() + losses.held);
        let mut slots = bounds.total_max.saturating_sub(census.total());
        if losses.frozen > 0 {
            // What is frozen may still run and counts against the upper bound.
            let free = bounds.total_max.saturating_sub(self.staying + losses.frozen);
            (missing, slots) = (missing.min(free), slots.min(free));
        }
        if missing == 0 && census.fallback.is_none() {
            return Pressure::default();
        }
        let throttle = Throttle::of(state, service, primary, now);
        let request = start::request(state, service, primary, missing).filter(|_| missing > 0);
        if request.is_none() && missing > 0 {
            plan.note(Note::Unreadable);
            messages.push(message::unreadable(&service.key));
        }
        let is_open = request.is_some() && throttle.admits(plan, messages);
        let is_idle = !census.has_pending_keepers();
        let is_probed = is_idle && !throttle.is_failed && (slots == 0 || census.fallback.is_some());
        let misfit = request.as_ref().filter(|_| is_probed).and_then(|it| self.misfit(it, &throttle));
        let is_hopeless = throttle.is_failed || misfit.is_some() || request.is_none() && missing > 0;
        let (urgent, needed) = self.healing(is_hopeless, is_open || missing == 0, &throttle);
        let healer = self.healer().filter(|_| needed > 0);
        let scratch = Scratch::default();
        let placer: &dyn Placer = if healer.is_some() { &scratch } else { placer };
        let mut round = Round { plan, messages, draw, placer, slots, starts: Vec::new() };

        // The primary deployment keeps one slot, or a fallback that keeps failing would lock out its own fix.
        let reserved = u32::from(is_open && is_idle && !is_hopeless);
        let mut healed = self.heal(&mut round, healer.as_ref(), urgent.min(slots.saturating_sub(reserved)));
        let mut pressure = Pressure::default();
        if let Some(start) = misfit.filter(|_| is_open) {
            (pressure.unplaced, pressure.yielding) = (missing, Some(BTreeSet::new()));
            pressure.wanted = missing;
            round.starts.push((start, false));
        } else if let Some(request) = request.filter(|_| is_open || needed > healed && !is_hopeless) {
            pressure = self.advance(&mut round, request, &throttle, is_open);
        }
        if !pressure.awaits_room() {
            healed += self.heal(&mut round, healer.as_ref(), needed - healed);
        }
        if !is_open {
            pressure = Pressure::default();
        }
        pressure.unhealed = needed - healed;
        self.commit(round, healer.as_ref(), &mut pressure);
        pressure
    }

    /// Places the missing tasks of the primary deployment. If it is not open, that only keeps their room from the fallback.
    fn advance(
        &self,
        round: &mut Round<'_>,
        request: Request,
        throttle: &Throttle<'_>,
        is_open: bool,
    ) -> Pressure {
        let &Subject { state, service, primary, .. } = self.subject;
        let missing = request.count;
        let mut pressure = Pressure { wanted: missing.saturating_sub(round.slots), ..Pressure::default() };
        if round.slots == 0 {
            return pressure;
        }
        let outgoing = self.outgoing(round, |member| member.keeper, false);
        let request =
            Request { count: missing.min(round.slots), outgoing, penalties: throttle.penalties(), ..request };
        let mut start = Start::place(round.placer, (state, service, primary), request, round.draw.number());
        let delayed = throttle.hold_back(round.plan, round.messages, &mut start);
        pressure.unplaced = start.refusal.as_ref().map_or(0, |refusal| refusal.count);
        pressure.is_delayed = delayed > 0;
        if pressure.unplaced + delayed > 0 {
            pressure.wanted += pressure.unplaced + delayed;
            pressure.yielding = Some(self.yielding(&start.request, throttle).collect());
        }
        if is_open {
            round.slots -= start.count();
            round.starts.push((start, false));
        }
        pressure
    }

    /// How many tasks the fallback must start for the lower bound, and how many it should start in all.
    fn healing(&self, is_hopeless: bool, is_moving: bool, throttle: &Throttle<'_>) -> (u32, u32) {
        let Bounds { desired, healthy_min, total_max } = self.bounds;
        let census = self.census;
        if census.fallback.is_none() {
            return (0, 0);
        }
        let lacking = |total: u32| total.saturating_sub(census.healthy_keepers());
        // A deployment in progress stops old tasks until all new ones fit below the upper bound. Those stay stopped.
        let beside = if is_hopeless { desired } else { total_max.saturating_sub(desired) };
        let mut target = lacking(desired).min(beside).max(lacking(healthy_min));
        let present = census.count(|member| member.stand_in) + self.losses.held_former;
        if target > present && !is_hopeless && !throttle.is_failing() {
            // An update that also scales out gets its additional tasks from the new revision, as long as that works.
            target = target.min(fallback::count_before(self.subject.state, self.subject.service));
        }
        let needed = target.saturating_sub(present);
        let draining =
            census.count(|member| is_moving && member.serves() && !member.keeper && !member.stand_in);
        (needed.min(lacking(healthy_min).saturating_sub(present + draining)), needed)
    }

    /// The service as the fallback's tasks are launched.
    fn healer(&self) -> Option<Service> {
        let service = self.subject.service;
        let is_fallback = |known: &&Deployment| Some(known.id) == self.census.fallback;
        service.deployments.iter().find(is_fallback).map(|fallback| apart::alone(service, fallback))
    }

    /// Places up to `most` tasks of the fallback, and returns how many found a place.
    fn heal(&self, round: &mut Round<'_>, healer: Option<&Service>, most: u32) -> u32 {
        let &Subject { state, now, .. } = self.subject;
        let most = most.min(round.slots);
        let Some((service, fallback)) = healer.and_then(|it| Some((it, it.primary()?))) else { return 0 };
        let Some(request) = start::request(state, service, fallback, most).filter(|_| most > 0) else {
            return 0;
        };
        let throttle = Throttle::of(state, service, fallback, now);
        if !throttle.admits(round.plan, round.messages) {
            return 0;
        }
        let outgoing = self.outgoing(round, |member| member.stand_in || member.is_well(), true);
        let request = Request { outgoing, penalties: throttle.penalties(), ..request };
        let mut start = Start::place(round.placer, (state, service, fallback), request, round.draw.number());
        throttle.hold_back(round.plan, round.messages, &mut start);
        let placed = start.count();
        round.slots -= placed;
        round.starts.push((start, true));
        placed
    }

    fn commit(&self, round: Round<'_>, healer: Option<&Service>, pressure: &mut Pressure) {
        let Round { plan, messages, draw, starts, .. } = round;
        let (census, &Subject { state, service, now, .. }) = (self.census, self.subject);
        pressure.started = starts.iter().map(|(start, _)| start.count()).sum();
        if !starts.is_empty() {
            let wanted = self.staying + count(census.lost.iter()) + pressure.started;
            let excess = wanted.saturating_sub(self.bounds.total_max);
            stop::command(plan, service, &self.losses.give_up(state, census, excess));
        }
        for (start, heals) in &starts {
            let owner = healer.filter(|_| *heals).unwrap_or(service);
            if let Some(deployment) = owner.primary() {
                start.command(plan, draw, owner, deployment);
                start.explain(plan, messages, service, now);
            }
        }
        let has_fallback = census.fallback.is_some();
        let replaces = |member: &Member<'_>| if has_fallback { member.stand_in } else { member.keeper };
        let is_healing = starts.iter().any(|(start, heals)| *heals && start.count() > 0)
            || census.count(|member| member.stand_in && member.standing != Standing::Healthy) > 0;
        let starting = census.count(|it| replaces(it) && it.standing == Standing::Starting);
        pressure.is_replacement_starting = pressure.started > 0 || starting > 0;
        let is_unreplaced = if has_fallback { !is_healing } else { pressure.yielding.is_some() };
        pressure.drains = is_unreplaced && !pressure.awaits_room();
    }

    /// Why the primary deployment fits nowhere, even if all old tasks stop; `None` if it does fit. A definition that is too
    /// large for the instances, or barred by an attribute, must not cost a service its tasks.
    fn misfit(&self, request: &Request, throttle: &Throttle<'_>) -> Option<Start> {
        let &Subject { state, service, primary, .. } = self.subject;
        if self.yielding(request, throttle).next().is_some() {
            return None;
        }
        let start = Start::place(&Fresh, (state, service, primary), request.clone(), 0);
        (start.count() == 0).then_some(start)
    }

    /// Instances on which a new task fits once all tasks that can go are gone.
    fn yielding(&self, request: &Request, throttle: &Throttle<'_>) -> impl Iterator<Item = InstanceId> {
        let leavers = self.census.members.iter().filter(|member| !member.keeper).map(|member| member.task);
        let mut by_instance: BTreeMap<InstanceId, Vec<&Task>> = BTreeMap::new();
        for task in leavers.chain(self.census.going.iter().copied()) {
            if let Some(instance) = task.instance.filter(|id| throttle.retry_at(*id).is_none()) {
                by_instance.entry(instance).or_default().push(task);
            }
        }
        let state = self.subject.state;
        by_instance.into_iter().filter_map(move |(id, tasks)| {
            barque_placement::check(request, &view::without(state, id, &tasks)?).is_ok().then_some(id)
        })
    }

    /// Per instance, the tasks of the service that a batch is not spread against: all but the members that `count`.
    fn outgoing(
        &self,
        round: &Round<'_>,
        counts: impl Fn(&Member<'a>) -> bool,
        heals: bool,
    ) -> BTreeMap<InstanceId, u32> {
        let &Subject { state, service, .. } = self.subject;
        let members = self.census.members.iter();
        let ignored: BTreeSet<TaskId> = members.filter(|it| !counts(it)).map(|it| it.task.id).collect();
        // The census of a task set, or of one of two revisions that are kept apart, does not have the other tasks.
        let is_foreign =
            |task: &Task| service.deployments.iter().all(|it| Some(it.id) != deployment_of(task));
        let tasks = state.live_tasks_of_service(&service.key).filter(|task| !task.is_leaving());
        let tasks = tasks.filter(|task| ignored.contains(&task.id) || is_foreign(task));
        let placed =
            round.starts.iter().filter(|(_, other)| *other != heals).flat_map(|(start, _)| start.instances());
        let mut outgoing = BTreeMap::new();
        for instance in tasks.filter_map(|task| task.instance).chain(placed) {
            *outgoing.entry(instance).or_default() += 1;
        }
        outgoing
    }
}
