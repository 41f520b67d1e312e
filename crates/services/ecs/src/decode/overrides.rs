//! Decodes `overrides` of `RunTask` and `StartTask`.

use barque_model::task::ContainerOverride;
use barque_model::{Invalid, TaskOverride, Verbatim, limits};

use super::container_definition::{environment, environment_files, requirements};
use super::number;
use crate::error::ApiError;
use crate::shapes;

/// Decodes task overrides. As in ECS, the size limit applies to their JSON encoding.
pub(crate) fn overrides(
    input: Option<shapes::TaskOverride>,
    volumes: Option<Vec<shapes::TaskVolumeConfiguration>>,
    verbatim: Verbatim,
) -> Result<TaskOverride, ApiError> {
    let input = input.unwrap_or_default();
    let size = serde_json::to_string(&input).map_or(usize::MAX, |json| json.chars().count());
    if size > limits::OVERRIDES_LENGTH_MAX {
        let message = format!("Overrides length must be at most {}: {size}.", limits::OVERRIDES_LENGTH_MAX);
        return Err(Invalid::parameter(message).into());
    }
    let containers = input.container_overrides.unwrap_or_default();
    let storage_gib = input.ephemeral_storage.and_then(|storage| storage.size_in_gi_b);
    Ok(TaskOverride {
        containers: containers.into_iter().map(container).collect::<Result<_, _>>()?,
        cpu_units: input.cpu.as_deref().map(number::cpu_units).transpose()?,
        memory_mib: input.memory.as_deref().map(number::memory_mib).transpose()?,
        task_role_arn: input.task_role_arn.unwrap_or_default(),
        execution_role_arn: input.execution_role_arn.unwrap_or_default(),
        ephemeral_storage_gib: number::optional("ephemeralStorage.sizeInGiB", storage_gib)?,
        volumes: super::volume::configurations(volumes)?.unwrap_or_default(),
        verbatim,
    })
}

fn container(input: shapes::ContainerOverride) -> Result<ContainerOverride, Invalid> {
    let name = input.name.filter(|name| !name.is_empty());
    Ok(ContainerOverride {
        name: name.ok_or_else(|| Invalid::parameter("Container override name cannot be blank."))?,
        command: input.command.unwrap_or_default(),
        environment: environment(input.environment)?,
        cpu_units: number::optional("cpu", input.cpu)?,
        memory_mib: number::optional("memory", input.memory)?,
        memory_reservation_mib: number::optional("memoryReservation", input.memory_reservation)?,
        environment_files: environment_files(input.environment_files),
        resource_requirements: requirements(input.resource_requirements)?,
    })
}
