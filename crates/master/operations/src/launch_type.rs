//! What a launch type asks of tasks.

use crate::error::OperationError;
use crate::run_task::Launch;
use barque_model::task_definition::{compatibilities, is_fargate_size};
use barque_model::{
    LaunchType, PlacementConstraint, PlacementStrategy, Resources, SchedulingStrategy, TaskDefinition,
};

/// Checks that tasks of a definition can be launched so. Where `FARGATE` tasks go is not for their owner to say.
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
    let refused = match launch_type {
        LaunchType::Ec2 | LaunchType::External => return Ok(()),
        LaunchType::Fargate if !constraints.is_empty() => "Placement constraints",
        LaunchType::Fargate if !strategy.is_empty() => "Placement strategies",
        LaunchType::Fargate => return Ok(()),
    };
    Err(OperationError::invalid(format!("{refused} are not supported with FARGATE launch type.")))
}

/// Checks that a service can be scheduled so. One task per instance means nothing where nobody sees instances.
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

/// Checks that tasks of launch type `FARGATE` have a size that their machines come in, whatever was changed about it.
pub(crate) fn check_size(definition: &TaskDefinition, launch: &Launch) -> Result<(), OperationError> {
    let Resources { cpu_units, memory_mib } = definition.spec.reserved_with(&launch.overrides);
    if launch.launch_type == LaunchType::Fargate && !is_fargate_size(cpu_units, memory_mib) {
        return Err(OperationError::client(format!(
            "No Fargate configuration exists for given values: {cpu_units} CPU, {memory_mib} memory. See the Amazon ECS \
             documentation for the valid values."
        )));
    }
    Ok(())
}
