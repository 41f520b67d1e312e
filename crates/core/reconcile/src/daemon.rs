//! DAEMON services: one task on each instance that accepts tasks and meets the constraints.
//!
//! The desired count follows the fleet, so the plan computes it and records it in the state for clients. A
//! task stops before its replacement starts, as many at a time as `minimumHealthyPercent` allows. Daemons
//! start first on a new instance, where capacity is reserved for them, and stop last on a DRAINING one.

mod fleet;
pub(crate) mod reserve;
mod stops;
mod vacancies;

use crate::deployment::rolling::Bounds;
use crate::deployment::{breaker, fallback, settle};
use crate::plan::{Note, Plan};
use crate::rng::Rng;
use crate::service_tasks::ServiceTasks;
use crate::start::Start;
use crate::throttle::Throttle;
use crate::{message, stall, stop};
use alloc::borrow::Cow;
use alloc::vec::Vec;
use barque_model::{DeploymentStatus, Service, Task, Timestamp};
use barque_state::State;
use barque_state::command::DeploymentStep;
use fleet::Fleet;
use stops::DaemonStops;
use vacancies::Vacancies;

/// Plans an ACTIVE DAEMON service.
pub(crate) fn plan(state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    let mut plan = Plan::default();
    let Some(mut fleet) = Fleet::survey(state, service) else {
        plan.note(Note::Unreadable);
        let mut messages = Vec::from([message::unreadable(&service.key)]);
        message::retain_new(service, &mut messages, now);
        plan.record(&service.key, messages);
        return plan;
    };
    let sized = resized(service, fleet.size());
    let Some(primary) = sized.primary() else { return plan };
    let mut messages = Vec::new();
    let mut rng = Rng::new(seed, now, state.last_applied());
    let service_tasks = take_census(state, &sized, &fleet, now);
    if let Some(at) = service_tasks.next_transition_at {
        plan.wake_by(at);
    }

    let bounds = Bounds::of(&sized);
    let throttle = Throttle::new(state, &sized, primary, now);
    let replaces =
        service_tasks.count(|member| !member.retained && is_on_eligible_instance(&fleet, member.task)) > 0;
    let may_start =
        (replaces || fleet.vacant().next().is_some()) && throttle.admits(&mut plan, &mut messages);
    let context = Context {
        state,
        service: &sized,
        service_tasks: &service_tasks,
        bounds,
        throttle: &throttle,
        may_start,
        now,
    };
    let vacancies = Vacancies::fill(&mut plan, &mut messages, &mut rng, &context, &fleet);
    let leavers = DaemonStops::choose(&mut plan, &mut messages, &context, &mut fleet, &vacancies);
    stop::emit(&mut plan, &sized, &leavers.tasks);
    let is_idle = plan.is_empty() && vacancies.placed.is_empty() && service_tasks.stopping.is_empty();
    if may_start {
        let failure = fleet.placement_failure(vacancies.failures);
        let unplaced = failure.as_ref().filter(|_| is_idle).map_or(0, |failure| failure.count);
        let start = Start::from_placed((state, &sized, primary), fleet.request, vacancies.placed, failure);
        start.emit(&mut plan, &mut rng, &sized, primary);
        start.report_unplaced(&mut plan, &mut messages, &sized, now);
        breaker::count_unplaced(&mut plan, (&sized, primary, now), &service_tasks, unplaced);
    }

    // A daemon that only waits for the other tasks of a DRAINING instance does not keep a deployment from
    // completing.
    let mut service_tasks = service_tasks;
    service_tasks.members.retain(|member| member.retained || !member.is_draining());
    // A service in retry backoff is not blocked by the deployment bounds.
    let is_delayed = plan.report.notes.iter().any(|note| matches!(note, Note::Throttled { .. }));
    if leavers.is_blocked && !is_delayed && is_idle {
        stall::blocked(&mut plan, &mut messages, &sized, &service_tasks);
    }
    stall::explain(&mut plan, &mut messages, (&sized, now), &service_tasks);
    settle::finish(&mut plan, messages, (state, &sized, primary, now), &service_tasks);
    if let Cow::Owned(_) = sized {
        // The resize goes first, because the other commands are validated against it. It is added only now so
        // that it does not count as deployment activity.
        let step = DeploymentStep::Resize { desired_count: sized.desired_count };
        plan.commands.insert(0, settle::advance_to(&sized, primary, step, Vec::new()));
    }
    plan
}

/// The inputs to the start and stop decisions of one plan.
struct Context<'c, 'a> {
    state: &'a State,
    service: &'c Service,
    service_tasks: &'c ServiceTasks<'a>,
    bounds: Bounds,
    /// The retry backoff of the primary deployment.
    throttle: &'c Throttle<'c>,
    /// Whether the primary deployment may start tasks.
    may_start: bool,
    now: Timestamp,
}

fn take_census<'a>(state: &'a State, service: &Service, fleet: &Fleet, now: Timestamp) -> ServiceTasks<'a> {
    let mut service_tasks = ServiceTasks::for_service(state, service, now);
    for member in &mut service_tasks.members {
        member.retained &= is_on_eligible_instance(fleet, member.task);
    }
    fallback::choose(state, service, &mut service_tasks);
    for member in &mut service_tasks.members {
        member.stand_in &= is_on_eligible_instance(fleet, member.task);
        // Task protection does not apply to daemons.
        member.protected = false;
    }
    service_tasks
}

/// Returns the service with its desired count updated.
fn resized(service: &Service, desired_count: u32) -> Cow<'_, Service> {
    if service.desired_count == desired_count {
        return Cow::Borrowed(service);
    }
    let mut service = service.clone();
    service.desired_count = desired_count;
    for deployment in
        service.deployments.iter_mut().filter(|deployment| deployment.status == DeploymentStatus::Primary)
    {
        deployment.desired_count = desired_count;
    }
    Cow::Owned(service)
}

fn is_on_eligible_instance(fleet: &Fleet, task: &Task) -> bool {
    task.instance.is_some_and(|instance| fleet.is_eligible(instance))
}
