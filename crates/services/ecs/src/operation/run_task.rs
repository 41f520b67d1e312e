//! RunTask.

use barque_gateway::Caller;
use barque_model::{Invalid, LaunchType};
use barque_operations::run_task::{Launch, RunTask};

use super::{operation, principal};
use crate::Ecs;
use crate::decode::capacity::capacity;
use crate::decode::overrides::overrides;
use crate::decode::{launch, network, placement, tag};
use crate::encode::scalar::failures;
use crate::encode::task::tasks;
use crate::error::ApiError;
use crate::shapes::{RunTaskRequest, RunTaskResponse};
use crate::verbatim::capture;

operation!(
    "RunTask",
    [
        "cluster",
        "taskDefinition",
        "count",
        "clientToken",
        "group",
        "startedBy",
        "launchType",
        "platformVersion=LATEST",
        "platformVersion=1.3.0",
        "platformVersion=1.4.0",
        "networkConfiguration",
        "capacityProviderStrategy",
        "tags",
        "placementConstraints",
        "placementStrategy",
        "overrides.cpu",
        "overrides.memory",
        "overrides.containerOverrides.name",
        "overrides.containerOverrides.command",
        "overrides.containerOverrides.environment",
        "overrides.containerOverrides.environmentFiles",
        "overrides.containerOverrides.resourceRequirements",
        "overrides.containerOverrides.cpu",
        "overrides.containerOverrides.memory",
        "overrides.containerOverrides.memoryReservation",
        "overrides.taskRoleArn",
        "overrides.executionRoleArn",
        "propagateTags",
        "enableECSManagedTags",
        "enableExecuteCommand",
        "referenceId",
        "volumeConfigurations.name",
        "volumeConfigurations.managedEBSVolume.sizeInGiB",
        "volumeConfigurations.managedEBSVolume.roleArn",
        "volumeConfigurations.managedEBSVolume.volumeType",
        "volumeConfigurations.managedEBSVolume.iops",
        "volumeConfigurations.managedEBSVolume.throughput",
        "volumeConfigurations.managedEBSVolume.encrypted",
        "volumeConfigurations.managedEBSVolume.filesystemType=ext3",
        "volumeConfigurations.managedEBSVolume.filesystemType=ext4",
        "volumeConfigurations.managedEBSVolume.filesystemType=xfs",
        "volumeConfigurations.managedEBSVolume.tagSpecifications",
        "volumeConfigurations.managedEBSVolume.volumeInitializationRate",
        "volumeConfigurations.managedEBSVolume.terminationPolicy",
        "overrides.ephemeralStorage",
    ]
);

async fn run(ecs: &Ecs, input: RunTaskRequest, caller: Caller) -> Result<RunTaskResponse, ApiError> {
    let verbatim = capture(&input);
    launch::check_reference_id(input.reference_id.as_deref())?;
    let request = RunTask {
        task_definition: launch::task_definition(input.task_definition)?,
        count: u32::try_from(input.count.unwrap_or(1))
            .map_err(|_| Invalid::parameter("Count must be between 1 and 10."))?,
        placement_constraints: placement::constraints(input.placement_constraints.unwrap_or_default())?,
        placement_strategy: placement::strategies(input.placement_strategy.unwrap_or_default())?,
        capacity: capacity(&ecs.operations, input.launch_type.as_deref(), input.capacity_provider_strategy)?,
        launch: Launch {
            overrides: overrides(input.overrides, input.volume_configurations, verbatim)?,
            group: input.group.filter(|group| !group.is_empty()),
            started_by: input.started_by.filter(|started_by| !started_by.is_empty()),
            launch_type: launch::launch_type(input.launch_type.as_deref())?.unwrap_or(LaunchType::Ec2),
            network: network::configuration(input.network_configuration)?,
            tags: tag::tags(input.tags),
            propagate_tags: launch::propagate_tags(input.propagate_tags.as_deref()),
            enable_managed_tags: input.enable_ecs_managed_tags.unwrap_or_default(),
            enable_execute_command: input.enable_execute_command.unwrap_or_default(),
        },
    };
    let cluster = input.cluster.as_deref();
    let token = input.client_token.as_deref();
    let started = ecs.operations.run_task(&principal(caller), cluster, request, token).await?;
    Ok(RunTaskResponse {
        tasks: Some(tasks(&ecs.operations, &started.tasks, true)),
        failures: failures(started.failures),
    })
}
