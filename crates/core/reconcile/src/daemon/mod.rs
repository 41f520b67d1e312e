//! DAEMON services: one task on each instance that takes tasks and meets the constraints.
//!
//! There is no count to keep but a fleet to follow, so the plan computes the desired count, and the state writes it
//! down for whoever asks. A task stops before its successor starts in its place, as many at a time as
//! `minimumHealthyPercent` lets go. Daemons are the first on a new instance, for whose room the others wait (`room`),
//! and the last to leave a DRAINING one.

mod fleet;
mod leavers;
pub(crate) mod room;
mod vacancies;

use crate::census::Census;
use crate::deployment::rolling::Bounds;
use crate::deployment::{breaker, fallback, settle};
use crate::draw::Draw;
use crate::plan::{Note, Plan};
use crate::start::Start;
use crate::throttle::Throttle;
use crate::{message, stall, stop};
use alloc::borrow::Cow;
use alloc::vec::Vec;
use barque_model::{DeploymentStatus, Service, Task, Timestamp};
use barque_state::State;
use barque_state::command::DeploymentStep;
use fleet::Fleet;
use leavers::Leavers;
use vacancies::Vacancies;

/// Plans for an ACTIVE service of this strategy.
pub(crate) fn plan(state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    let mut plan = Plan::default();
    let Some(mut fleet) = Fleet::muster(state, service) else {
        plan.note(Note::Unreadable);
        let mut messages = Vec::from([message::unreadable(&service.key)]);
        message::retain_news(service, &mut messages, now);
        plan.record(&service.key, messages);
        return plan;
    };
    let sized = resized(service, fleet.size());
    let Some(primary) = sized.primary() else { return plan };
    let mut messages = Vec::new();
    let mut draw = Draw::new(seed, now, state.last_applied());
    let census = take_census(state, &sized, &fleet, now);
    if let Some(at) = census.ripens_at {
        plan.wake_by(at);
    }

    let bounds = Bounds::of(&sized);
    let throttle = Throttle::of(state, &sized, primary, now);
    let replaces = census.count(|member| !member.keeper && is_at_home(&fleet, member.task)) > 0;
    let is_open = (replaces || fleet.vacant().next().is_some()) && throttle.admits(&mut plan, &mut messages);
    let context =
        Context { state, service: &sized, census: &census, bounds, throttle: &throttle, is_open, now };
    let vacancies = Vacancies::fill(&mut plan, &mut messages, &mut draw, &context, &fleet);
    let leavers = Leavers::choose(&mut plan, &mut messages, &context, &mut fleet, &vacancies);
    stop::command(&mut plan, &sized, &leavers.tasks);
    let is_idle = plan.is_empty() && vacancies.placed.is_empty() && census.going.is_empty();
    if is_open {
        let refusal = fleet.refusal(vacancies.verdicts);
        let unplaced = refusal.as_ref().filter(|_| is_idle).map_or(0, |refusal| refusal.count);
        let start = Start::at((state, &sized, primary), fleet.request, vacancies.placed, refusal);
        start.command(&mut plan, &mut draw, &sized, primary);
        start.explain(&mut plan, &mut messages, &sized, now);
        breaker::count_unplaced(&mut plan, (state, &sized, primary, now), &census, unplaced);
    }

    // A daemon that only waits for the other tasks of a DRAINING instance does not keep a deployment from completing.
    let mut census = census;
    census.members.retain(|member| member.keeper || !member.is_draining());
    // A service that waits for its next try to start is not blocked by the bounds.
    let is_delayed = plan.report.notes.iter().any(|note| matches!(note, Note::Throttled { .. }));
    if leavers.is_blocked && !is_delayed && is_idle {
        stall::blocked(&mut plan, &mut messages, &sized, &census);
    }
    stall::explain(&mut plan, &mut messages, (&sized, now), &census);
    settle::finish(&mut plan, messages, (state, &sized, primary, now), &census);
    if let Cow::Owned(_) = sized {
        // First, as what follows is checked against it. It is no step of the deployment, so it was left out until here.
        let step = DeploymentStep::Resize { desired_count: sized.desired_count };
        plan.commands.insert(0, settle::advance_to(&sized, primary, step, Vec::new()));
    }
    plan
}

/// What the starts and stops of one plan are based on.
struct Context<'c, 'a> {
    state: &'a State,
    service: &'c Service,
    census: &'c Census<'a>,
    bounds: Bounds,
    /// The failures of the primary deployment.
    throttle: &'c Throttle<'c>,
    /// Whether the primary deployment may start tasks.
    is_open: bool,
    now: Timestamp,
}

fn take_census<'a>(state: &'a State, service: &Service, fleet: &Fleet, now: Timestamp) -> Census<'a> {
    let mut census = Census::take(state, service, now);
    for member in &mut census.members {
        member.keeper &= is_at_home(fleet, member.task);
    }
    fallback::choose(state, service, &mut census);
    for member in &mut census.members {
        member.stand_in &= is_at_home(fleet, member.task);
        // Task protection does not apply to daemons.
        member.protected = false;
    }
    census
}

/// The service as it is once its count is written down.
fn resized(service: &Service, desired_count: u32) -> Cow<'_, Service> {
    if service.desired_count == desired_count {
        return Cow::Borrowed(service);
    }
    let mut service = service.clone();
    service.desired_count = desired_count;
    for known in service.deployments.iter_mut().filter(|known| known.status == DeploymentStatus::Primary) {
        known.desired_count = desired_count;
    }
    Cow::Owned(service)
}

fn is_at_home(fleet: &Fleet, task: &Task) -> bool {
    task.instance.is_some_and(|instance| fleet.is_home(instance))
}
