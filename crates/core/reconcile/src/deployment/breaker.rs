//! The deployment circuit breaker: too many failures fail a deployment and may roll the service back.
//!
//! `apply` counts tasks that never reached RUNNING, exited unexpectedly or failed their health checks. ECS
//! counts unexpected exits only for tasks with health checks; here a task that exits soon after starting also
//! counts. A task that becomes healthy after the failures began resets the count. `apply` detects that for
//! tasks with health checks; this module detects it for tasks without, which become healthy by running long
//! enough.
//!
//! Tasks that fit on no instance also count, but only while the deployment has nothing else to wait for.
//! Failures explained by one broken instance do not count towards the threshold.

use super::settle;
use crate::failures::Failure;
use crate::plan::Plan;
use crate::service_tasks::{MemberStatus, ServiceTasks};
use crate::start::{self, Start};
use crate::throttle::Throttle;
use crate::view::UncachedPlacer;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::{
    Deployment, DesiredStatus, FailureCause, HealthStatus, InstanceId, SchedulingStrategy, Service,
    ServiceDeployment, TaskStatus, Timestamp,
};
use barque_state::command::DeploymentStep;
use barque_state::health::has_health_check;
use barque_state::{State, TaskSummary};

/// Interval at which unplaced tasks are counted.
const UNPLACED_INTERVAL_MS: u64 = 15_000;

/// Minimum number of counts before unplaced tasks reach the threshold. This gives a restarting agent or a
/// joining instance half a minute to provide capacity.
const UNPLACED_COUNTS_MIN: u32 = 3;

/// Returns the step that the current deployment's failures call for, if any.
pub(crate) fn evaluate(state: &State, service: &Service, now: Timestamp) -> Option<DeploymentStep> {
    let breaker = service.deployment_configuration.circuit_breaker;
    let record = service.active_deployment().filter(|record| record.failed_tasks > 0)?;
    if breaker.reset_on_healthy_task
        && let Some(proved_at) = healthy_since(state, service, record, now)
    {
        return Some(DeploymentStep::Recover { healthy_at: proved_at });
    }
    let threshold = breaker.threshold.failures(service.desired_count);
    if !breaker.enable
        || record.failed_tasks < threshold
        || record.failed_tasks.saturating_sub(instance_specific_failures(state, service, record, now))
            < threshold
    {
        return None;
    }
    let rollback_to = service.rollback_target(record.effective_target()).filter(|_| breaker.rollback);
    Some(DeploymentStep::Fail { cause: FailureCause::CircuitBreaker, rollback_to })
}

/// Counts `unplaced` tasks as failures if a count is due. The caller must neither start nor stop tasks in
/// this plan.
pub(crate) fn count_unplaced(
    plan: &mut Plan,
    (service, deployment, now): (&Service, &Deployment, Timestamp),
    service_tasks: &ServiceTasks<'_>,
    unplaced: u32,
) {
    let breaker = service.deployment_configuration.circuit_breaker;
    let is_watched = breaker.enable
        && service.active_deployment().is_some_and(|record| record.effective_target() == deployment.id);
    if unplaced == 0 || !is_watched || now < deployment.next_start_at {
        return;
    }
    // Such tasks may yet allow an old one to stop and free its capacity.
    if service_tasks.has_pending_retained()
        || service_tasks.count(|member| member.status == MemberStatus::Starting) > 0
    {
        return;
    }
    let count = unplaced.min(breaker.threshold.failures(service.desired_count).div_ceil(UNPLACED_COUNTS_MIN));
    let step = DeploymentStep::Unplaced { count, next_count_at: now.plus_ms(UNPLACED_INTERVAL_MS) };
    plan.commands.push(settle::advance_to(service, deployment, step, Vec::new()));
}

/// Returns by how much the worst instance's failures exceed those of any other, provided that the deployment
/// can run elsewhere or the instance is known to be broken. A bad revision also fails on a second instance,
/// and then nearly all of its failures count.
fn instance_specific_failures(
    state: &State,
    service: &Service,
    record: &ServiceDeployment,
    now: Timestamp,
) -> u32 {
    let Some(primary) = service.primary() else { return 0 };
    let tasks = || state.tasks_of_deployment(&service.key, primary.id);
    let counted = tasks().filter(|task| task.times.stopped_at.is_some_and(|at| at >= record.failing_since));
    let mut failures: BTreeMap<InstanceId, u32> = BTreeMap::new();
    for failure in counted.filter_map(|task| Failure::of(task)) {
        *failures.entry(failure.instance).or_default() += 1;
    }
    let Some((&worst, &worst_count)) = failures.iter().max_by_key(|(_, failures)| **failures) else {
        return 0;
    };
    failures.remove(&worst);
    let excess = worst_count - failures.into_values().max().unwrap_or_default();
    if excess == 0 || Throttle::new(state, service, primary, now).blames_revision() {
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

/// Returns whether an earlier revision that still has running tasks also fails on this instance.
fn is_broken(state: &State, service: &Service, instance: InstanceId, now: Timestamp) -> bool {
    service.deployments.iter().skip(1).any(|previous| {
        let is_running =
            |task: &TaskSummary| task.deployment == previous.id && task.last_status == TaskStatus::Running;
        state.task_summaries_of(&service.key).any(is_running)
            && Throttle::new(state, service, previous, now).has_failed_on(instance)
    })
}

fn fits_elsewhere(state: &State, service: &Service, deployment: &Deployment, instance: InstanceId) -> bool {
    let Some(mut request) = start::request(state, service, deployment, 1) else { return false };
    request.penalties.insert(instance, 0);
    Start::place(&UncachedPlacer, (state, service, deployment), request, 0)
        .instances()
        .any(|other| other != instance)
}

/// Returns the latest time, after the failures began, at which a task without a health check became healthy.
fn healthy_since(
    state: &State,
    service: &Service,
    record: &ServiceDeployment,
    now: Timestamp,
) -> Option<Timestamp> {
    let definition = state.task_definition(&service.primary()?.definition);
    if definition.is_some_and(|definition| has_health_check(definition)) {
        return None;
    }
    let after_ms = service.healthy_after_ms();
    let is_running = |task: &&TaskSummary| {
        task.deployment == record.effective_target()
            && task.health == HealthStatus::Unknown
            && task.target_health.is_none()
            && task.last_status == TaskStatus::Running
            && task.desired_status == DesiredStatus::Running
    };
    let running = state.task_summaries_of(&service.key).filter(is_running);
    let healthy_times = running.filter_map(|task| task.started_at).map(|at| at.plus_ms(after_ms));
    healthy_times.filter(|at| *at <= now && *at > record.failing_since).max()
}
