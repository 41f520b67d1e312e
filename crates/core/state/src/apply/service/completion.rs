//! Lowers a service's desired count when a task ends that its restart policy does not repeat.

use super::{save, set_desired_count};
use crate::apply::change::Change;
use crate::health::is_breaker_watching;
use crate::state::State;
use crate::table::service_key;
use barque_model::container_labels::Restart;
use barque_model::{SchedulingStrategy, Task};

/// Must be called by the command that marks the task as stopping, so that no scheduler sees a task missing.
pub(in crate::apply) fn on_essential_container_exited(change: &mut Change<'_>, task: &Task) {
    let Some(key) = service_key(task).filter(|_| is_final(change.state, task) == Some(true)) else { return };
    let now = change.now();

    // `is_final` has already looked up the service.
    let _saved = save(change, &key, |service| {
        set_desired_count(service, service.desired_count.saturating_sub(1), now);
    });
}

fn is_final(state: &State, task: &Task) -> Option<bool> {
    let (_, deployment) = task.service.as_ref()?;
    let service = state.services.get(&service_key(task)?)?;
    if service.scheduling_strategy != SchedulingStrategy::Replica || service.primary()?.id != *deployment {
        return Some(false);
    }

    let definition = state.task_definition(&task.definition)?;
    let mut exits = task.containers.iter().filter_map(|container| {
        let defined = definition.spec.container(&container.name).filter(|defined| defined.essential)?;
        Some((Restart::of(defined)?, container.exit_code?, container.restart_count))
    });

    // A circuit breaker needs further failures to end its deployment.
    Some(exits.any(|(policy, exit_code, restart_count)| {
        !policy.repeats(exit_code, restart_count) && (exit_code == 0 || !is_breaker_watching(service))
    }))
}
