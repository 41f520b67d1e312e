//! `overrides` of RunTask and StartTask.

use barque_model::task::ContainerOverride;
use barque_model::{Invalid, TaskOverride, limits};

use super::container_definition::{environment, environment_files, requirements};
use super::number;
use crate::error::ApiError;
use crate::service::ecs::shapes;

/// The overrides of a request. Bounded in size as ECS does: by their JSON.
pub(in crate::service::ecs) fn overrides(
    given: Option<shapes::TaskOverride>,
) -> Result<TaskOverride, ApiError> {
    let Some(given) = given else { return Ok(TaskOverride::default()) };
    let size = serde_json::to_string(&given).map_or(usize::MAX, |json| json.chars().count());
    if size > limits::OVERRIDES_LENGTH_MAX {
        let message = format!("Overrides length must be at most {}: {size}.", limits::OVERRIDES_LENGTH_MAX);
        return Err(Invalid::parameter(message).into());
    }
    let containers = given.container_overrides.unwrap_or_default();
    Ok(TaskOverride {
        containers: containers.into_iter().map(container).collect::<Result<_, _>>()?,
        cpu_units: given.cpu.as_deref().map(number::cpu_units).transpose()?,
        memory_mib: given.memory.as_deref().map(number::memory_mib).transpose()?,
        task_role_arn: given.task_role_arn.unwrap_or_default(),
        execution_role_arn: given.execution_role_arn.unwrap_or_default(),
    })
}

fn container(given: shapes::ContainerOverride) -> Result<ContainerOverride, Invalid> {
    let name = given.name.filter(|name| !name.is_empty());
    Ok(ContainerOverride {
        name: name.ok_or_else(|| Invalid::parameter("Container override name cannot be blank."))?,
        command: given.command.unwrap_or_default(),
        environment: environment(given.environment)?,
        cpu_units: number::optional("cpu", given.cpu)?,
        memory_mib: number::optional("memory", given.memory)?,
        memory_reservation_mib: number::optional("memoryReservation", given.memory_reservation)?,
        environment_files: environment_files(given.environment_files),
        resource_requirements: requirements(given.resource_requirements)?,
    })
}
