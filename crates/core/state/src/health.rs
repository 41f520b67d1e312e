//! Decides when a task counts as healthy. Shared by the planner and by `apply`, which validates its
//! decisions.

use barque_model::container_labels::{self, KEEP_UNHEALTHY_LABEL};
use barque_model::{ContainerInstance, HealthStatus, OnDisconnect, Service, Task, TaskDefinition, Timestamp};

/// The effective health of a RUNNING task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// The container and load balancer health checks pass, or the task has none and has run long enough.
    Healthy,
    /// Not determined yet. `Some` is the time at which it will be, without a further report.
    Pending(Option<Timestamp>),
    /// The health checks fail.
    Unhealthy,
}

/// Evaluates a RUNNING task. Without a definition, a task of UNKNOWN health is assumed to have no health
/// checks.
#[must_use]
pub fn evaluate(
    task: &Task,
    definition: Option<&TaskDefinition>,
    service: &Service,
    now: Timestamp,
) -> Health {
    evaluate_status((task.health, task.target_status(), task.times.started_at), definition, service, now)
}

/// Evaluates a task given only the health of its containers and of its targets, and the time at which it
/// became RUNNING.
#[must_use]
pub fn evaluate_status(
    (health, target_health, started_at): (HealthStatus, Option<HealthStatus>, Option<Timestamp>),
    definition: Option<&TaskDefinition>,
    service: &Service,
    now: Timestamp,
) -> Health {
    let started_at = started_at.unwrap_or_default();
    let health = match (health, target_health) {
        (HealthStatus::Unhealthy, _) | (_, Some(HealthStatus::Unhealthy)) => HealthStatus::Unhealthy,
        (_, Some(HealthStatus::Unknown)) => return Health::Pending(None),
        (HealthStatus::Unknown, Some(HealthStatus::Healthy)) if !definition.is_some_and(has_health_check) => {
            HealthStatus::Healthy
        }
        (health, Some(HealthStatus::Healthy) | None) => health,
    };
    match health {
        HealthStatus::Healthy => Health::Healthy,
        HealthStatus::Unhealthy if keeps_unhealthy_tasks(definition, service) => Health::Pending(None),
        HealthStatus::Unhealthy => {
            let grace_ms = u64::from(service.settings.health_check_grace_period_s) * 1000;
            let grace_ends_at = started_at.plus_ms(grace_ms);
            if now < grace_ends_at { Health::Pending(Some(grace_ends_at)) } else { Health::Unhealthy }
        }
        HealthStatus::Unknown if definition.is_some_and(has_health_check) => Health::Pending(None),
        HealthStatus::Unknown => {
            let after_ms = service.healthy_after_ms();
            let healthy_at = started_at.plus_ms(after_ms);
            // An agent's clock may be ahead of the master's.
            if after_ms == 0 || now >= healthy_at {
                Health::Healthy
            } else {
                Health::Pending(Some(healthy_at))
            }
        }
    }
}

fn keeps_unhealthy_tasks(definition: Option<&TaskDefinition>, service: &Service) -> bool {
    definition.is_some_and(|definition| container_labels::is_set(&definition.spec, KEEP_UNHEALTHY_LABEL))
        && !is_breaker_watching(service)
}

/// Returns whether the service has a deployment in progress that its circuit breaker can end.
pub(crate) fn is_breaker_watching(service: &Service) -> bool {
    service.deployment_configuration.circuit_breaker.enable && service.active_deployment().is_some()
}

/// Returns whether a service's tasks on `instance` count: the agent is connected, or the service keeps
/// disconnected tasks.
#[must_use]
pub fn instance_counts(instance: Option<&ContainerInstance>, service: &Service) -> bool {
    instance.is_some_and(|instance| instance.connected || keeps_disconnected_tasks(service))
}

/// Returns whether the service counts tasks whose agents are disconnected.
pub(crate) fn keeps_disconnected_tasks(service: &Service) -> bool {
    OnDisconnect::from_tags(&service.tags) == OnDisconnect::Keep
}

/// Returns whether any essential container of the definition has a health check.
#[must_use]
pub fn has_health_check(definition: &TaskDefinition) -> bool {
    definition.spec.containers.iter().any(|container| container.essential && container.health_check.is_some())
}
