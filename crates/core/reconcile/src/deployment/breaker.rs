//! The circuit breaker: too many failures end a deployment, and may take the service back.
//!
//! `apply` counts: tasks that never came to run, that ended by themselves, and that failed their health checks. ECS looks
//! at the second kind only where there are health checks; here a task that ends soon after its start counts too. A task
//! that has proved itself since the failures began lets the count begin anew. Where there are health checks `apply` hears of
//! that; a task without any proves itself by running for long enough, which is seen here.
//!
//! Tasks that fit on no instance count too, but only while the deployment has nothing else to wait for. Failures that one
//! broken instance explains do not count towards the threshold.

use super::settle;
use crate::census::{Census, Standing};
use crate::failures::Failure;
use crate::plan::Plan;
use crate::start::{self, Start};
use crate::throttle::Throttle;
use crate::view::Fresh;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::{
    Deployment, DesiredStatus, FailureCause, HealthStatus, InstanceId, SchedulingStrategy, Service,
    ServiceDeployment, TaskStatus, Timestamp,
};
use barque_state::command::DeploymentStep;
use barque_state::health::has_check;
use barque_state::{SCHEDULING_LEVEL, State, TaskBrief};

/// How often unplaced tasks are counted.
const UNPLACED_INTERVAL_MS: u64 = 15_000;

/// Unplaced tasks reach the threshold in this many counts at the earliest, so that a restarting agent or an instance that
/// is about to join has half a minute to provide room.
const UNPLACED_COUNTS_MIN: u32 = 3;

/// What the failures of the deployment under way mean, if there are any.
pub(crate) fn judgement(state: &State, service: &Service, now: Timestamp) -> Option<DeploymentStep> {
    let breaker = service.deployment_configuration.circuit_breaker;
    let record = service.under_way().filter(|record| record.failed_tasks > 0)?;
    if breaker.reset_on_healthy_task
        && let Some(proved_at) = proved_at(state, service, record, now)
    {
        return Some(DeploymentStep::Recover { proved_at });
    }
    let threshold = breaker.threshold.failures(service.desired_count);
    if !breaker.enable
        || record.failed_tasks < threshold
        || record.failed_tasks.saturating_sub(excused(state, service, record, now)) < threshold
    {
        return None;
    }
    let rollback_to = service.way_back(record.heads_for()).filter(|_| breaker.rollback);
    Some(DeploymentStep::Fail { cause: FailureCause::CircuitBreaker, rollback_to })
}

/// Counts `unplaced` tasks as failures if that is due. The caller neither starts nor stops tasks in this plan.
pub(crate) fn count_unplaced(
    plan: &mut Plan,
    (state, service, deployment, now): (&State, &Service, &Deployment, Timestamp),
    census: &Census<'_>,
    unplaced: u32,
) {
    let breaker = service.deployment_configuration.circuit_breaker;
    let is_watched = breaker.enable
        && state.feature_level() >= SCHEDULING_LEVEL
        && service.under_way().is_some_and(|record| record.heads_for() == deployment.id);
    if unplaced == 0 || !is_watched || now < deployment.next_start_at {
        return;
    }
    // Such tasks may yet allow an old one to stop and free its room.
    if census.has_pending_keepers() || census.count(|member| member.standing == Standing::Starting) > 0 {
        return;
    }
    let count = unplaced.min(breaker.threshold.failures(service.desired_count).div_ceil(UNPLACED_COUNTS_MIN));
    let step = DeploymentStep::Unplaced { count, next_count_at: now.plus_ms(UNPLACED_INTERVAL_MS) };
    plan.commands.push(settle::advance_to(service, deployment, step, Vec::new()));
}

/// The failures that the worst instance has more than any other, provided that the deployment can prove itself elsewhere
/// or the instance is known to be broken.
/// A bad revision fails on a second instance too, and then nearly all of its failures count.
fn excused(state: &State, service: &Service, record: &ServiceDeployment, now: Timestamp) -> u32 {
    let Some(primary) = service.primary() else { return 0 };
    let tasks = || state.tasks_of_deployment(&service.key, primary.id);
    let counted = tasks().filter(|task| task.times.stopped_at.is_some_and(|at| at >= record.failing_since));
    let mut failures: BTreeMap<InstanceId, u32> = BTreeMap::new();
    for failure in counted.filter_map(|task| Failure::of(task)) {
        *failures.entry(failure.instance).or_default() += 1;
    }
    let Some((&worst, &most)) = failures.iter().max_by_key(|(_, failures)| **failures) else { return 0 };
    failures.remove(&worst);
    let excess = most - failures.into_values().max().unwrap_or_default();
    if excess == 0 || Throttle::of(state, service, primary, now).blames_revision() {
        return 0;
    }
    let has_alternative = match service.scheduling_strategy {
        SchedulingStrategy::Daemon => service.desired_count > 1,
        SchedulingStrategy::Replica => {
            let mut elsewhere = tasks().filter(|task| !task.is_stopped() && task.instance != Some(worst));
            elsewhere.any(|task| Failure::of(task).is_none())
                || fits_elsewhere(state, service, primary, worst)
        }
    };
    if has_alternative || is_broken(state, service, worst, now) { excess } else { 0 }
}

/// Whether a former revision that runs on other instances fails on this one too.
fn is_broken(state: &State, service: &Service, instance: InstanceId, now: Timestamp) -> bool {
    service.deployments.iter().skip(1).any(|former| {
        let runs = |task: &TaskBrief| task.deployment == former.id && task.last_status == TaskStatus::Running;
        state.task_briefs_of(&service.key).any(runs)
            && Throttle::of(state, service, former, now).has_failed_on(instance)
    })
}

fn fits_elsewhere(state: &State, service: &Service, deployment: &Deployment, instance: InstanceId) -> bool {
    let Some(mut request) = start::request(state, service, deployment, 1) else { return false };
    request.penalties.insert(instance, 0);
    Start::place(&Fresh, (state, service, deployment), request, 0).instances().any(|other| other != instance)
}

/// When a task without a health check has last come to count as healthy, if that was after the failures began.
fn proved_at(
    state: &State,
    service: &Service,
    record: &ServiceDeployment,
    now: Timestamp,
) -> Option<Timestamp> {
    let definition = state.task_definition(&service.primary()?.definition);
    if definition.is_some_and(|definition| has_check(definition)) {
        return None;
    }
    let after_ms = service.healthy_after_ms();
    let runs = |task: &&TaskBrief| {
        task.deployment == record.heads_for()
            && task.health == HealthStatus::Unknown
            && task.last_status == TaskStatus::Running
            && task.desired_status == DesiredStatus::Running
    };
    let its = state.task_briefs_of(&service.key).filter(runs);
    let proved = its.filter_map(|task| task.started_at).map(|at| at.plus_ms(after_ms));
    proved.filter(|at| *at <= now && *at > record.failing_since).max()
}
