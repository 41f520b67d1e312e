//! Splits new tasks into commands that fit into a log entry.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task::ContainerOverride;
use barque_model::volume::VolumeConfiguration;
use barque_model::{PlacementConstraint, Tag};
use barque_state::command::NewTask;

/// Maximum number of tasks in one command, which keeps its `apply` near a millisecond.
const TASKS_MAX: usize = 100;

/// Maximum bytes of tags, constraints and overrides in one command: a quarter of the log entry limit. A
/// task's other fields are names and identifiers of at most 3 KiB in total, so [`TASKS_MAX`] tasks add less
/// than a third.
const BYTES_MAX: usize = 256 << 10;

/// Upper bound for the bytes that the encoding adds to a string or a small message.
const FRAMING_BYTES: usize = 8;

/// Splits tasks, in order, into batches that are bounded by count and by bytes. No batch is empty.
pub fn split(tasks: impl IntoIterator<Item = NewTask>) -> Vec<Vec<NewTask>> {
    let mut batches: Vec<Vec<NewTask>> = Vec::new();
    let mut batch_bytes = 0;
    for task in tasks {
        let overrides: usize = task.overrides.containers.iter().map(override_size_bytes).sum();
        let roles = task.overrides.task_role_arn.len() + task.overrides.execution_role_arn.len();
        let size_bytes = shared_size_bytes(&task.tags, &task.placement.constraints)
            + overrides
            + roles
            + volumes_size_bytes(&task.overrides.volumes);
        match batches.last_mut() {
            Some(batch) if batch.len() < TASKS_MAX && batch_bytes + size_bytes <= BYTES_MAX => {
                batch.push(task);
                batch_bytes += size_bytes;
            }
            Some(_) | None => {
                batches.push(Vec::from([task]));
                batch_bytes = size_bytes;
            }
        }
    }
    batches
}

/// Returns an upper bound for the encoded size of the fields that every task of a service repeats.
pub(crate) fn shared_size_bytes(tags: &[Tag], constraints: &[PlacementConstraint]) -> usize {
    let expressions = constraints.iter().filter_map(|constraint| match constraint {
        PlacementConstraint::MemberOf(expression) => Some(expression),
        PlacementConstraint::DistinctInstance => None,
    });
    strings_size_bytes(tags.iter().flat_map(|tag| [&tag.key, &tag.value]).chain(expressions))
}

/// Returns an upper bound for the encoded size of a task's volume configurations.
pub(crate) fn volumes_size_bytes(volumes: &[VolumeConfiguration]) -> usize {
    strings_size_bytes(volumes.iter().flat_map(|volume| [&volume.name, &volume.verbatim]))
}

fn override_size_bytes(container: &ContainerOverride) -> usize {
    let environment = container.environment.iter().flat_map(|(name, value)| [name, value]);
    let strings = container.command.iter().chain(&container.environment_files).chain(environment);
    strings_size_bytes(strings.chain([&container.name]))
}

fn strings_size_bytes<'a>(strings: impl Iterator<Item = &'a String>) -> usize {
    strings.map(|text| text.len() + FRAMING_BYTES).sum()
}
