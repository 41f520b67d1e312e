//! Rebalancing: a service that has come to stand unevenly moves tasks, a few at a time, each started before another stops.
//!
//! ECS looks at availability zones. A service that is also spread over the instances of a zone, as it is without a strategy
//! of its own, has that evened out too: a machine that joins or comes back gets its part.
//!
//! Nothing is remembered of a move. It begins as one task too many, placed like any other; [`on_their_way`] lets it be
//! until it is healthy; from then on a healthy task is too many, and scaling in takes one where most are. Each move makes
//! the service more even than it was ([`Spread::roughness`]): so moves end, and where none helps none is made.

mod spread;
mod trial;

use crate::capacity::machines_to_come;
use crate::census::{Census, count};
use crate::deployment::rolling::Bounds;
use crate::draw::Draw;
use crate::plan::{Note, Plan};
use crate::service::Subject;
use crate::start::Start;
use crate::throttle::Throttle;
use crate::{message, start, stop};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{ContainerInstance, HealthStatus, RolloutState, Service, SubnetId, Task, Timestamp};
use barque_state::State;
use spread::Spread;
use trial::Trial;

pub use trial::{Move, moves};

/// How long nothing may have happened to a service, and how long an agent must have been connected, before tasks move: one
/// that restarts is back within seconds, and its tasks with it. ECS waits about a quarter of an hour.
const CALM_MS: u64 = 30_000;

/// Tasks that move at once, in percent of the desired count and at least one: the rest serves as it did, and a thousand
/// services that all make for a new instance do not bury it.
const MOVING_PERCENT: u32 = 10;

/// How soon a service that stands unevenly, but could not move, looks again.
const LOOK_AGAIN_AFTER_MS: u64 = 60_000;

/// Tasks that begin a move and are not healthy yet: more than desired, but not too many.
pub(crate) fn on_their_way(state: &State, service: &Service, census: &Census<'_>) -> u32 {
    let (keepers, healthy) = (census.keepers(), census.healthy_keepers());
    let fresh = keepers - healthy;
    let is_move = keepers > service.desired_count && healthy >= service.desired_count;
    if !is_move || fresh == 0 || fresh > moving_max(service) || !may_move(service) {
        return 0;
    }
    if Spread::of(state, service, census.members.iter().filter(|member| member.is_well())).is_uneven() {
        fresh
    } else {
        0
    }
}

fn moving_max(service: &Service) -> u32 {
    let most = (u64::from(service.desired_count) * u64::from(MOVING_PERCENT)).div_ceil(100);
    u32::try_from(most).unwrap_or(u32::MAX)
}

/// ECS leaves a service alone while a deployment is under way, and after one that failed.
fn may_move(service: &Service) -> bool {
    let is_done = |primary: &barque_model::Deployment| primary.rollout_state == RolloutState::Completed;
    service.deployments.len() == 1 && service.primary().is_some_and(is_done) && service.is_rebalanced()
}

/// Stops tasks that are too many, and says so if that ends moves. A new task whose checks fail has ended none.
pub(crate) fn stop(plan: &mut Plan, state: &State, service: &Service, tasks: &[&Task]) {
    let has_failed = tasks.iter().any(|task| task.health == HealthStatus::Unhealthy);
    if tasks.is_empty() || has_failed || !message::is_rebalancing(service) {
        return stop::command(plan, service, tasks);
    }
    let mut by_zone: BTreeMap<&str, Vec<&Task>> = BTreeMap::new();
    for task in tasks {
        let zone = state.instance_of(task).map_or("", |instance| instance.zone());
        by_zone.entry(zone).or_default().push(task);
    }
    for (zone, tasks) in by_zone {
        stop::command_saying(plan, service, &tasks, |ids| message::stopped_to_move(&service.key, zone, ids));
    }
}

/// Begins moves, if a service is at rest and stands unevenly.
pub(crate) fn begin(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    draw: &mut Draw,
    subject: &Subject<'_>,
    (census, bounds): (&Census<'_>, Bounds),
) {
    let &Subject { state, service, primary, now, .. } = subject;
    let desired = service.desired_count;
    let is_at_rest = plan.is_empty() && plan.report.notes.is_empty() && census.going.is_empty();
    let is_whole = count(census.members.iter()) == desired && census.healthy_keepers() == desired;
    if desired == 0 || !is_at_rest || !is_whole || !may_move(service) {
        return;
    }
    let spread = Spread::of(state, service, census.members.iter());
    let goes_on = message::goes_on_rebalancing(service);
    if !spread.is_uneven() {
        if goes_on {
            messages.push(message::balanced(&service.key, spread.tasks_of_zones()));
        }
        return;
    }
    let calm_at = service.events.first().map_or(Timestamp::default(), |newest| newest.at.plus_ms(CALM_MS));
    let unplaced = spread.emptiest().map(|zone| message::unplaced_in(&service.key, zone));
    let is_stuck = unplaced.as_ref().is_some_and(|text| message::is_last(service, text));
    if !goes_on && !is_stuck && now < calm_at {
        return plan.wake_by(calm_at);
    }
    let room = bounds.total_max.saturating_sub(census.total() + count(census.lost.iter()));
    let most = moving_max(service).min(room);
    let throttle = Throttle::of(state, service, primary, now);
    if most == 0 || !throttle.admits(plan, messages) {
        return;
    }
    let request = start::request(state, service, primary, 1);
    let to_come = request.map(|request| machines_to_come(service, &request)).unwrap_or_default();
    let trial = Trial::new(state, service, spread.clone(), census, draw.number());
    match first_moves(draw, (subject, &throttle), trial, (most, &to_come)) {
        Attempt::Moves(start) => {
            if !goes_on {
                plan.record(&service.key, Vec::from([spread.in_words(&service.key)]));
            }
            start.command_saying(plan, draw, service, primary, |tasks| {
                message::started_to_move(state, &service.key, tasks)
            });
        }
        Attempt::TooEarly(until) => plan.wake_by(until),
        Attempt::Stuck => {
            plan.note(Note::Uneven);
            plan.wake_by(now.plus_ms(LOOK_AGAIN_AFTER_MS));
            let is_new = |text: &String| service.events.iter().all(|event| event.message != *text);
            messages.extend(unplaced.filter(is_new));
        }
    }
}

/// What came of looking for moves.
enum Attempt {
    /// New tasks, each of which lets another go.
    Moves(Box<Start>),
    /// The instance that could take some has only just come.
    TooEarly(Timestamp),
    /// There is no room where it would help, or nothing that may go.
    Stuck,
}

/// Places for up to `most` tasks that make the service more even: between zones, else within the first zone where it can be.
fn first_moves<'a>(
    draw: &mut Draw,
    (subject, throttle): (&Subject<'a>, &Throttle<'_>),
    mut trial: Trial<'a>,
    (most, to_come): (u32, &'a [Arc<ContainerInstance>]),
) -> Attempt {
    let &Subject { placer, state, service, primary, now } = subject;
    let mut until: Option<Timestamp> = None;
    // Machines that are to come must be told where.
    let is_fargate = !to_come.is_empty();
    let parts = if is_fargate { Vec::from([trial.spread.emptiest()]) } else { trial.spread.uneven_parts() };
    for zone in parts {
        let Some(request) = start::request(state, service, primary, most) else { continue };
        let mut request = start::within(request, zone);
        request.penalties = throttle.penalties();
        let mut start = Start::place(placer, (state, service, primary), request, draw.number());
        start.refusal = None;
        start.retain(|seat| {
            let instance = match seat.instance {
                Some(id) => state.instance(id),
                None => to_come.iter().find(|machine| seat.subnet == Some(SubnetId::of(machine.zone()))),
            };
            let Some(instance) = instance else { return false };
            let calm_at = instance.connectivity_changed_at.plus_ms(CALM_MS);
            let calm_at = calm_at.max(throttle.retry_at(instance.id).unwrap_or_default());
            if now < calm_at {
                until = Some(until.map_or(calm_at, |earlier| earlier.min(calm_at)));
                return false;
            }
            trial.shift(instance).is_some()
        });
        if start.count() > 0 {
            return Attempt::Moves(Box::new(start));
        }
    }
    until.map_or(Attempt::Stuck, Attempt::TooEarly)
}
