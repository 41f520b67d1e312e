//! Plans a service's task count, replacements and deployments.

use crate::deployment::rolling::{Bounds, Stops};
use crate::deployment::{breaker, early, fallback, settle, side_by_side, step};
use crate::launch::Launch;
use crate::lost::Losses;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::service_tasks::{Member, ServiceTasks, count};
use crate::traffic::TrafficShift;
use crate::view::{Placer, UncachedPlacer};
use crate::{close, daemon, idle, rebalance, stall, stop, task_set};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::{Deployment, DeploymentController, SchedulingStrategy, Service, ServiceStatus, Timestamp};
use barque_placement::service_strategies;
use barque_state::{Command, State};

/// Computes the plan for a service. `seed` must be fresh entropy; it generates new task IDs and breaks
/// placement ties.
///
/// The plan is empty for a service that does not exist or is INACTIVE.
#[must_use]
pub fn plan(state: &State, key: &ServiceKey, now: Timestamp, seed: u64) -> Plan {
    plan_with(&UncachedPlacer, state, key, now, seed)
}

/// Like [`plan()`], but uses the given placer, which may cache instance views.
#[must_use]
pub fn plan_with(placer: &dyn Placer, state: &State, key: &ServiceKey, now: Timestamp, seed: u64) -> Plan {
    match state.service(key) {
        Some(service) if idle::check(state, service, now).is_none() => {
            plan_full(placer, state, service, now, seed)
        }
        _ => Plan::default(),
    }
}

/// Like [`plan_with`], but without the fast path for idle services. Used to test that fast path.
#[must_use]
pub fn plan_full(placer: &dyn Placer, state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    match service.status {
        ServiceStatus::Inactive => Plan::default(),
        ServiceStatus::Draining => close::plan(state, service),
        ServiceStatus::Active => {
            let (steps, advanced) = step::due(state, service, now);
            // Plan everything else against the service as it will be after these steps.
            let service = advanced.as_ref().unwrap_or(service);
            let mut plan = plan_active(placer, state, service, now, seed);
            plan.note_steps(&steps);
            let steps = steps.into_iter().map(Command::AdvanceDeployment);
            plan.commands = steps.chain(core::mem::take(&mut plan.commands)).collect();
            plan.traffic = TrafficShift::pending(service);
            let changes_rules = plan.traffic.as_ref().is_some_and(|shift| !shift.rules.is_empty());
            if changes_rules && service.side_by_side_deployment().is_none() {
                // Traffic is shifted last, and a target group must keep its tasks until then.
                let first_stop = plan.commands.iter().position(|next| matches!(next, Command::StopTasks(_)));
                plan.commands.truncate(first_stop.unwrap_or(usize::MAX));
            }
            if let Some(deadline) = step::wake_at(service, now) {
                plan.wake_by(deadline);
            }
            plan
        }
    }
}

fn plan_active(placer: &dyn Placer, state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    match service.scheduling_strategy {
        _ if service.controller == DeploymentController::External => {
            task_set::plan(placer, state, service, now, seed)
        }
        SchedulingStrategy::Replica => match service.side_by_side_deployment() {
            Some(progress) => side_by_side::plan(placer, state, service, progress, (now, seed)),
            None => plan_replicas(placer, state, service, now, seed),
        },
        SchedulingStrategy::Daemon => daemon::plan(state, service, now, seed),
    }
}

fn plan_replicas(placer: &dyn Placer, state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    // Every service that is not INACTIVE has a primary deployment.
    let Some(primary) = service.primary() else { return Plan::default() };
    let mut service_tasks = ServiceTasks::for_service(state, service, now);
    fallback::choose(state, service, &mut service_tasks);
    let (mut plan, messages) = maintain_count(placer, state, service, &service_tasks, (now, seed));
    settle::finish(&mut plan, messages, (state, service, primary, now), &service_tasks);
    plan
}

/// Starts missing tasks and stops surplus ones. Returns the plan and the service event messages.
pub(crate) fn maintain_count(
    placer: &dyn Placer,
    state: &State,
    service: &Service,
    service_tasks: &ServiceTasks<'_>,
    (now, seed): (Timestamp, u64),
) -> (Plan, Vec<String>) {
    let mut plan = Plan::default();
    let mut messages = Vec::new();
    let Some(primary) = service.primary() else { return (plan, messages) };
    let mut rng = Rng::new(seed, now, state.last_applied());
    if let Some(deadline) = service_tasks.next_transition_at {
        plan.wake_by(deadline);
    }
    let bounds = Bounds::of(service);

    let losses = Losses::evaluate(&mut plan, &mut messages, (state, service, now), service_tasks);
    let strategies = service_strategies(&service.placement_strategy);
    let mut stops = Stops::new(state, service_tasks, bounds, (&strategies, rng.next_u64()));
    let mut surplus = stops.take_surplus(rebalance::moves_in_progress(state, service, service_tasks));
    if !losses.is_mass && early::waits_only_for_old_tasks(service, service_tasks) {
        surplus.extend(stops.release());
    }
    rebalance::stop(&mut plan, state, service, &surplus);

    let context = PlanContext { placer, state, service, primary, now };
    let remaining = count(service_tasks.members.iter()) - count(surplus.iter());
    let launch = Launch { subject: &context, service_tasks, losses: &losses, bounds, remaining };
    let pressure = launch.plan(&mut plan, &mut messages, &mut rng);
    // During a mass loss, stop only the tasks that must be stopped.
    if !losses.is_mass {
        stop::emit(&mut plan, service, &stops.free_capacity(&pressure));
    }

    let is_idle = stops.is_empty() && pressure.started == 0 && service_tasks.stopping.is_empty();
    if is_idle && losses.frozen == 0 {
        if pressure.is_blocked() {
            stall::blocked(&mut plan, &mut messages, service, service_tasks);
        }
        // Capacity held by a protected task or on a suspect instance becomes available eventually, so it does
        // not count as a placement failure.
        let holds_capacity = |member: &Member<'_>| {
            member.protected && !member.retained && pressure.is_relieved_by_stop_on(member.task.instance)
        };
        let unplaced = if pressure.is_delayed || service_tasks.count(holds_capacity) > 0 {
            0
        } else {
            pressure.unplaced
        };
        breaker::count_unplaced(&mut plan, (service, primary, now), service_tasks, unplaced);
    }
    stall::explain(&mut plan, &mut messages, (service, now), service_tasks);
    if losses.frozen == 0 {
        rebalance::begin(&mut plan, &mut messages, &mut rng, &context, (service_tasks, bounds));
    }
    (plan, messages)
}

/// The service being planned and the inputs of its plan.
pub(crate) struct PlanContext<'a> {
    pub(crate) placer: &'a dyn Placer,
    pub(crate) state: &'a State,
    pub(crate) service: &'a Service,
    pub(crate) primary: &'a Deployment,
    pub(crate) now: Timestamp,
}
