//! Explains why an ECS service lacks running tasks.

use barque_model::id::ServiceKey;
use barque_model::{StopCode, Task, TaskStatus};
use barque_state::State;

/// Maximum length of a cause that comes from an agent or the scheduler.
const CAUSE_CHARACTERS_MAX: usize = 600;

/// Why tasks do not run. The text says what the user can do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error(
        "The image {image} cannot be pulled. Push it to the built-in registry with `barque kubernetes images`, \
         or name another image in the [kubernetes] table of the masters' settings. The pull is retried. Cause: {cause}"
    )]
    Image { image: String, cause: String },
    #[error("No container instance can run the task. Add an instance or free some capacity. Cause: {0}")]
    Capacity(String),
    #[error("The last task stopped, and `barque logs` shows its output. Cause: {0}")]
    Stopped(String),
}

/// Returns the latest failure of a service's current task definition, unless all of its tasks are running.
pub(crate) fn task_failure(state: &State, key: &ServiceKey) -> Option<Failure> {
    let service = state.service(key)?;
    let definition = &service.primary()?.definition;
    let tasks = || state.tasks_of_service(key).filter(|task| task.definition == *definition);
    let live = || tasks().filter(|task| !task.is_terminating());
    let desired = usize::try_from(service.desired_count).unwrap_or(usize::MAX);
    if live().filter(|task| task.last_status == TaskStatus::Running).count() >= desired {
        return None;
    }
    let has_failed = |task: &&std::sync::Arc<Task>| {
        matches!(task.stop_code, Some(StopCode::TaskFailedToStart | StopCode::EssentialContainerExited))
    };
    let failed = tasks().filter(has_failed).max_by_key(|task| task.times.created_at);
    let unplaced =
        service.events.iter().max_by_key(|event| event.id).filter(|event| {
            event.message.contains("unable to place a task because") && live().count() < desired
        });
    match (unplaced, failed) {
        (Some(event), _) => Some(Failure::Capacity(shorten(&event.message))),
        (None, failed) => failed.map(|task| explain(task)),
    }
}

/// Returns why a task failed.
pub(crate) fn explain(task: &Task) -> Failure {
    let is_pull = |reason: &str| reason.contains("CannotPullContainerError");
    let pulling = task.containers.iter().find(|container| is_pull(&container.reason));
    if let Some(container) = pulling.or(task.containers.first().filter(|_| is_pull(&task.stopped_reason))) {
        let cause = if is_pull(&container.reason) { &container.reason } else { &task.stopped_reason };
        return Failure::Image { image: container.image.clone(), cause: shorten(cause) };
    }
    let exits = task.containers.iter().filter_map(|container| {
        let code = container.exit_code.filter(|code| *code != 0)?;
        Some(format!("; {} exited with {code}", container.name))
    });
    Failure::Stopped(shorten(&format!(
        "{}{} (task {})",
        task.stopped_reason,
        String::from_iter(exits),
        task.id
    )))
}

fn shorten(cause: &str) -> String {
    cause.chars().take(CAUSE_CHARACTERS_MAX).collect()
}
