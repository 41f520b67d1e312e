//! Validates tasks and services against their launch type.

use crate::error::OperationError;
use crate::run_task::Launch;
use barque_model::task_definition::{compatibilities, is_fargate_size};
use barque_model::{
    LaunchType, PlacementConstraint, PlacementStrategy, Resources, SchedulingStrategy, TaskDefinition,
};

/// Checks that a definition supports the launch type. `FARGATE` does not allow placement constraints or
/// strategies.
pub(crate) fn check(
    definition: &TaskDefinition,
    launch_type: LaunchType,
    constraints: &[PlacementConstraint],
    strategy: &[PlacementStrategy],
) -> Result<(), OperationError> {
    if !compatibilities(&definition.spec).iter().any(|known| known == launch_type.as_str()) {
        let message = format!("Task definition does not support launch_type {launch_type}.");
        return Err(OperationError::invalid(message));
    }
    let unsupported = match launch_type {
        LaunchType::Ec2 | LaunchType::External => return Ok(()),
        LaunchType::Fargate if !constraints.is_empty() => "Placement constraints",
        LaunchType::Fargate if !strategy.is_empty() => "Placement strategies",
        LaunchType::Fargate => return Ok(()),
    };
    Err(OperationError::invalid(format!("{unsupported} are not supported with FARGATE launch type.")))
}

/// Rejects DAEMON scheduling with `FARGATE`, where instances are not visible to the user.
pub(crate) fn check_scheduling(
    launch_type: LaunchType,
    scheduling_strategy: SchedulingStrategy,
) -> Result<(), OperationError> {
    if launch_type == LaunchType::Fargate && scheduling_strategy == SchedulingStrategy::Daemon {
        return Err(OperationError::invalid(
            "The daemon scheduling strategy is not supported with FARGATE launch type.",
        ));
    }
    Ok(())
}

/// Checks that `FARGATE` tasks have a supported size after overrides are applied, and that only they have ephemeral
/// storage.
pub(crate) fn check_size(definition: &TaskDefinition, launch: &Launch) -> Result<(), OperationError> {
    if launch.launch_type != LaunchType::Fargate && launch.overrides.ephemeral_storage_gib.is_some() {
        return Err(OperationError::invalid("overrides.ephemeralStorage requires the FARGATE launch type."));
    }

    let Resources { cpu_units, memory_mib } = definition.spec.reserved_with(&launch.overrides);
    if launch.launch_type == LaunchType::Fargate && !is_fargate_size(cpu_units, memory_mib) {
        return Err(OperationError::client(format!(
            "No Fargate configuration exists for given values: {cpu_units} CPU, {memory_mib} memory. See the Amazon ECS \
             documentation for the valid values."
        )));
    }
    Ok(())
}
