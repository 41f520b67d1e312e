//! When a task counts as healthy: for those who plan what stops, and for those who check it.

use barque_model::{ContainerInstance, HealthStatus, OnDisconnect, Service, Task, TaskDefinition, Timestamp};

/// How a RUNNING task is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// Its checks pass, or it has none and has run long enough.
    Well,
    /// No verdict yet; `Some` says when it comes by itself.
    Open(Option<Timestamp>),
    /// Its checks fail.
    Unwell,
}

/// Judges a RUNNING task. Without its definition, a task that never reported a verdict is taken to have no checks.
#[must_use]
pub fn judge(task: &Task, definition: Option<&TaskDefinition>, service: &Service, now: Timestamp) -> Health {
    judge_by((task.health, task.times.started_at), definition, service, now)
}

/// The same by all that it takes of the task: its verdict, and when it became RUNNING.
pub(crate) fn judge_by(
    (health, started_at): (HealthStatus, Option<Timestamp>),
    definition: Option<&TaskDefinition>,
    service: &Service,
    now: Timestamp,
) -> Health {
    let started_at = started_at.unwrap_or_default();
    match health {
        HealthStatus::Healthy => Health::Well,
        HealthStatus::Unhealthy => {
            let grace_ms = u64::from(service.settings.health_check_grace_period_s) * 1000;
            let grace_ends_at = started_at.plus_ms(grace_ms);
            if now < grace_ends_at { Health::Open(Some(grace_ends_at)) } else { Health::Unwell }
        }
        HealthStatus::Unknown if definition.is_some_and(has_check) => Health::Open(None),
        HealthStatus::Unknown => {
            let after_ms = service.healthy_after_ms();
            let well_at = started_at.plus_ms(after_ms);
            // An agent's clock may be ahead of ours.
            if after_ms == 0 || now >= well_at { Health::Well } else { Health::Open(Some(well_at)) }
        }
    }
}

/// Whether the tasks of a service on an instance count: its agent is heard, or the service keeps them all the same.
#[must_use]
pub fn counts(instance: Option<&ContainerInstance>, service: &Service) -> bool {
    instance.is_some_and(|instance| instance.connected || keeps_silent(service))
}

/// Whether tasks of a service count whose agents are not heard.
pub(crate) fn keeps_silent(service: &Service) -> bool {
    OnDisconnect::of(&service.tags) == OnDisconnect::Keep
}

/// Whether tasks of a definition say themselves how they are.
#[must_use]
pub fn has_check(definition: &TaskDefinition) -> bool {
    definition.spec.containers.iter().any(|container| container.essential && container.health_check.is_some())
}
