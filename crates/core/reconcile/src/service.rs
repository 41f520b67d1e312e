//! Plans for a service: its count, its replacements, its deployments.

use crate::census::{Census, Member, count};
use crate::deployment::rolling::{Bounds, Stops};
use crate::deployment::{apart, breaker, early, fallback, settle, step};
use crate::draw::Draw;
use crate::launch::Launch;
use crate::lost::Losses;
use crate::plan::Plan;
use crate::traffic::TrafficShift;
use crate::view::{Fresh, Placer};
use crate::{close, daemon, rebalance, rest, stall, stop, task_set};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::{Deployment, DeploymentController, SchedulingStrategy, Service, ServiceStatus, Timestamp};
use barque_placement::service_strategies;
use barque_state::{Command, State};

/// What a service needs now. `seed` is fresh entropy: ids of new tasks and ties of placement are drawn from it.
///
/// A service that does not exist or is INACTIVE needs nothing.
#[must_use]
pub fn plan(state: &State, key: &ServiceKey, now: Timestamp, seed: u64) -> Plan {
    plan_with(&Fresh, state, key, now, seed)
}

/// As [`plan()`], with somebody who knows the instances already.
#[must_use]
pub fn plan_with(placer: &dyn Placer, state: &State, key: &ServiceKey, now: Timestamp, seed: u64) -> Plan {
    match state.service(key) {
        Some(service) if !rest::is_at_rest(state, service, now) => {
            plan_thoroughly(placer, state, service, now, seed)
        }
        _ => Plan::default(),
    }
}

/// The same without a look whether the service is at rest: for tests of that look.
#[must_use]
pub fn plan_thoroughly(
    placer: &dyn Placer,
    state: &State,
    service: &Service,
    now: Timestamp,
    seed: u64,
) -> Plan {
    match service.status {
        ServiceStatus::Inactive => Plan::default(),
        ServiceStatus::Draining => close::plan(state, service),
        ServiceStatus::Active => {
            let (steps, after) = step::due(state, service, now);
            // Everything else is planned for the service as it is after them.
            let service = after.as_ref().unwrap_or(service);
            let mut plan = active(placer, state, service, now, seed);
            plan.notes_of(&steps);
            let steps = steps.into_iter().map(Command::AdvanceDeployment);
            plan.commands = steps.chain(core::mem::take(&mut plan.commands)).collect();
            plan.traffic = TrafficShift::wanted(service);
            if let Some(at) = step::wake_at(service, now) {
                plan.wake_by(at);
            }
            plan
        }
    }
}

fn active(placer: &dyn Placer, state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    match service.scheduling_strategy {
        _ if service.controller == DeploymentController::External => {
            task_set::plan(placer, state, service, now, seed)
        }
        SchedulingStrategy::Replica => match service.apart() {
            Some(progress) => apart::plan(placer, state, service, progress, (now, seed)),
            None => replicas(placer, state, service, now, seed),
        },
        SchedulingStrategy::Daemon => daemon::plan(state, service, now, seed),
    }
}

fn replicas(placer: &dyn Placer, state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    // Every service that is not INACTIVE has a primary deployment.
    let Some(primary) = service.primary() else { return Plan::default() };
    let mut census = Census::take(state, service, now);
    fallback::choose(state, service, &mut census);
    let (mut plan, messages) = keep(placer, state, service, &census, (now, seed));
    settle::finish(&mut plan, messages, (state, service, primary, now), &census);
    plan
}

/// Starts what is missing and stops what is too many. Answers with what users should read of it.
pub(crate) fn keep(
    placer: &dyn Placer,
    state: &State,
    service: &Service,
    census: &Census<'_>,
    (now, seed): (Timestamp, u64),
) -> (Plan, Vec<String>) {
    let mut plan = Plan::default();
    let mut messages = Vec::new();
    let Some(primary) = service.primary() else { return (plan, messages) };
    let mut draw = Draw::new(seed, now, state.last_applied());
    if let Some(at) = census.ripens_at {
        plan.wake_by(at);
    }
    let bounds = Bounds::of(service);

    let losses = Losses::weigh(&mut plan, &mut messages, (state, service, now), census);
    let strategies = service_strategies(&service.placement_strategy);
    let mut stops = Stops::new(state, census, bounds, (&strategies, draw.number()));
    let mut spare = stops.spare(rebalance::on_their_way(state, service, census));
    if !losses.is_mass && early::lets_old_tasks_go(service, census) {
        spare.extend(stops.release());
    }
    rebalance::stop(&mut plan, state, service, &spare);

    let subject = Subject { placer, state, service, primary, now };
    let staying = count(census.members.iter()) - count(spare.iter());
    let launch = Launch { subject: &subject, census, losses: &losses, bounds, staying };
    let pressure = launch.plan(&mut plan, &mut messages, &mut draw);
    // While much of the cluster is silent, nothing more is stopped than must be.
    if !losses.is_mass {
        stop::command(&mut plan, service, &stops.make_room(&pressure));
    }

    let is_idle = stops.is_empty() && pressure.started == 0 && census.going.is_empty();
    if is_idle && losses.frozen == 0 {
        if pressure.is_blocked() {
            stall::blocked(&mut plan, &mut messages, service, census);
        }
        // Room that a protected task holds, or that a suspect instance has, is only a matter of time.
        let holds_room =
            |it: &Member<'_>| it.protected && !it.keeper && pressure.is_relieved_at(it.task.instance);
        let unplaced =
            if pressure.is_delayed || census.count(holds_room) > 0 { 0 } else { pressure.unplaced };
        breaker::count_unplaced(&mut plan, (state, service, primary, now), census, unplaced);
    }
    stall::explain(&mut plan, &mut messages, (service, now), census);
    if losses.frozen == 0 {
        rebalance::begin(&mut plan, &mut messages, &mut draw, &subject, (census, bounds));
    }
    (plan, messages)
}

/// What is planned.
pub(crate) struct Subject<'a> {
    pub(crate) placer: &'a dyn Placer,
    pub(crate) state: &'a State,
    pub(crate) service: &'a Service,
    pub(crate) primary: &'a Deployment,
    pub(crate) now: Timestamp,
}
