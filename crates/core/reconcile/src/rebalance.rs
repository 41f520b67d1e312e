//! Rebalances an unevenly distributed service by moving a few tasks at a time. Each replacement starts before
//! the task it replaces stops.
//!
//! ECS balances across availability zones. If a service also spreads across the instances of a zone, which is
//! the default strategy, Barque balances those too, so that a new or returning instance receives its share.
//!
//! Moves are stateless. A move begins as one surplus task, placed like any other. [`moves_in_progress`]
//! exempts it from scale-in until it is healthy; scale-in then stops a task where there are the most. Every
//! move strictly reduces [`Spread::imbalance`], so rebalancing terminates and makes no useless moves.

mod spread;
mod trial;

use crate::capacity::prospective_instances;
use crate::deployment::rolling::Bounds;
use crate::plan::{Note, Plan};
use crate::rng::Rng;
use crate::service::PlanContext;
use crate::service_tasks::{ServiceTasks, count};
use crate::start::Start;
use crate::throttle::Throttle;
use crate::{message, start, stop};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{ContainerInstance, RolloutState, Service, SubnetId, Task, Timestamp};
use barque_state::State;
use spread::Spread;
use trial::Trial;

pub use trial::{Move, moves};

/// How long a service must have had no events, and an agent must have been connected, before tasks move. A
/// restarting agent reconnects with its tasks within seconds. ECS waits about 15 minutes.
const QUIET_PERIOD_MS: u64 = 30_000;

/// Maximum number of concurrent moves, in percent of the desired count, rounded up. The other tasks keep
/// serving, and a new instance is not overloaded when a thousand services move tasks to it.
const MOVING_PERCENT: u32 = 10;

/// How soon an unbalanced service that could not move any task is planned again.
const RETRY_INTERVAL_MS: u64 = 60_000;

/// Returns the number of tasks started for a move that are not healthy yet. They exceed the desired count but
/// must not be scaled in.
pub(crate) fn moves_in_progress(state: &State, service: &Service, service_tasks: &ServiceTasks<'_>) -> u32 {
    let retained = service_tasks.retained_count();
    let healthy = service_tasks.healthy_retained_count();
    let not_yet_healthy = retained - healthy;
    let is_move = retained > service.desired_count && healthy >= service.desired_count;
    if !is_move
        || not_yet_healthy == 0
        || not_yet_healthy > max_concurrent_moves(service)
        || !may_rebalance(service)
    {
        return 0;
    }
    if Spread::of(
        state,
        service,
        service_tasks.members.iter().filter(|member| member.is_retained_and_healthy()),
    )
    .is_uneven()
    {
        not_yet_healthy
    } else {
        0
    }
}

fn max_concurrent_moves(service: &Service) -> u32 {
    let max_moves = (u64::from(service.desired_count) * u64::from(MOVING_PERCENT)).div_ceil(100);
    u32::try_from(max_moves).unwrap_or(u32::MAX)
}

/// Returns whether rebalancing is allowed. As in ECS, it is not during a deployment or after a failed one.
fn may_rebalance(service: &Service) -> bool {
    let is_done = |primary: &barque_model::Deployment| primary.rollout_state == RolloutState::Completed;
    service.deployments.len() == 1 && service.primary().is_some_and(is_done) && service.is_rebalanced()
}

/// Stops surplus tasks, and reports them as rebalanced if that completes moves. Stopping a new task that
/// failed its health checks does not complete a move.
pub(crate) fn stop(plan: &mut Plan, state: &State, service: &Service, tasks: &[&Task]) {
    let has_failed = tasks.iter().any(|task| task.is_unhealthy());
    if tasks.is_empty() || has_failed || !message::is_rebalancing(service) {
        return stop::emit(plan, service, tasks);
    }
    let mut by_zone: BTreeMap<&str, Vec<&Task>> = BTreeMap::new();
    for task in tasks {
        let zone = state.instance_of(task).map_or("", |instance| instance.zone());
        by_zone.entry(zone).or_default().push(task);
    }
    for (zone, tasks) in by_zone {
        stop::emit_with_message(plan, service, &tasks, |ids| {
            message::stopped_for_rebalance(&service.key, zone, ids)
        });
    }
}

/// Starts moves if the service is idle and unbalanced.
pub(crate) fn begin(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    rng: &mut Rng,
    subject: &PlanContext<'_>,
    (service_tasks, bounds): (&ServiceTasks<'_>, Bounds),
) {
    let &PlanContext { state, service, primary, now, .. } = subject;
    let desired = service.desired_count;
    let is_idle = plan.is_empty() && plan.report.notes.is_empty() && service_tasks.stopping.is_empty();
    let is_converged =
        count(service_tasks.members.iter()) == desired && service_tasks.healthy_retained_count() == desired;
    if desired == 0 || !is_idle || !is_converged || !may_rebalance(service) {
        return;
    }
    let spread = Spread::of(state, service, service_tasks.members.iter());
    let is_continuing = message::should_continue_rebalancing(service);
    if !spread.is_uneven() {
        if is_continuing {
            messages.push(message::balanced(&service.key, spread.tasks_by_zone()));
        }
        return;
    }
    let quiet_at =
        service.events.first().map_or(Timestamp::default(), |newest| newest.at.plus_ms(QUIET_PERIOD_MS));
    let unplaced = spread.emptiest_zone().map(|zone| message::unplaced_in(&service.key, zone));
    let is_stuck = unplaced.as_ref().is_some_and(|text| message::is_latest(service, text));
    if !is_continuing && !is_stuck && now < quiet_at {
        return plan.wake_by(quiet_at);
    }
    let free_slots =
        bounds.total_max.saturating_sub(service_tasks.total() + count(service_tasks.lost.iter()));
    let max_moves = max_concurrent_moves(service).min(free_slots);
    let throttle = Throttle::new(state, service, primary, now);
    if max_moves == 0 || !throttle.admits(plan, messages) {
        return;
    }
    let request = start::request(state, service, primary, 1);
    let prospective =
        request.map(|request| prospective_instances(state, service, &request)).unwrap_or_default();
    let trial = Trial::new(state, service, spread.clone(), service_tasks, rng.next_u64());
    match find_moves(rng, (subject, &throttle), trial, (max_moves, &prospective)) {
        Attempt::Moves(start) => {
            if !is_continuing {
                plan.record(&service.key, Vec::from([spread.event_message(&service.key)]));
            }
            start.emit_with_messages(plan, rng, service, primary, |tasks| {
                message::started_for_rebalance(state, &service.key, tasks)
            });
        }
        Attempt::TooEarly(until) => plan.wake_by(until),
        Attempt::Stuck => {
            plan.note(Note::Unbalanced);
            plan.wake_by(now.plus_ms(RETRY_INTERVAL_MS));
            let is_new = |text: &String| service.events.iter().all(|event| event.message != *text);
            messages.extend(unplaced.filter(is_new));
        }
    }
}

/// The result of searching for moves.
enum Attempt {
    /// New tasks, each of which allows another task to stop.
    Moves(Box<Start>),
    /// The target instance is not eligible until this time, for example because it has only just connected.
    TooEarly(Timestamp),
    /// There is no capacity where it would help, or no task may be stopped.
    Stuck,
}

/// Places up to `max_moves` tasks that improve the balance: across zones if possible, otherwise within the
/// first zone that can be improved.
fn find_moves<'a>(
    rng: &mut Rng,
    (subject, throttle): (&PlanContext<'a>, &Throttle<'_>),
    mut trial: Trial<'a>,
    (max_moves, prospective): (u32, &'a [Arc<ContainerInstance>]),
) -> Attempt {
    let &PlanContext { placer, state, service, primary, now } = subject;
    let mut until: Option<Timestamp> = None;
    // Instances that are provisioned on demand need an explicit zone.
    let is_fargate = !prospective.is_empty();
    let scopes =
        if is_fargate { Vec::from([trial.spread.emptiest_zone()]) } else { trial.spread.uneven_scopes() };
    for zone in scopes {
        let Some(request) = start::request(state, service, primary, max_moves) else { continue };
        let mut request = start::restrict_to_zone(request, zone);
        request.penalties = throttle.penalties();
        let mut start = Start::place(placer, (state, service, primary), request, rng.next_u64());
        start.failure = None;
        start.retain(|assignment| {
            let instance = match assignment.instance {
                Some(id) => state.instance(id),
                None => prospective
                    .iter()
                    .find(|candidate| assignment.subnet == Some(SubnetId::of(candidate.zone()))),
            };
            let Some(instance) = instance else { return false };
            let quiet_at = instance.connectivity_changed_at.plus_ms(QUIET_PERIOD_MS);
            let quiet_at = quiet_at.max(throttle.retry_at(instance.id).unwrap_or_default());
            if now < quiet_at {
                until = Some(until.map_or(quiet_at, |earlier| earlier.min(quiet_at)));
                return false;
            }
            trial.try_move(instance).is_some()
        });
        if start.count() > 0 {
            return Attempt::Moves(Box::new(start));
        }
    }
    until.map_or(Attempt::Stuck, Attempt::TooEarly)
}
