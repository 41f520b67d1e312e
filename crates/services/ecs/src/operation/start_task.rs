//! StartTask.

use barque_gateway::Caller;
use barque_model::LaunchType;
use barque_operations::run_task::Launch;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::overrides::overrides;
use crate::decode::{launch, network, tag};
use crate::encode::scalar::failures;
use crate::encode::task::tasks;
use crate::error::ApiError;
use crate::shapes::{StartTaskRequest, StartTaskResponse};
use crate::verbatim::capture;

operation!(
    "StartTask",
    [
        "cluster",
        "containerInstances",
        "taskDefinition",
        "group",
        "startedBy",
        "networkConfiguration",
        "tags",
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
    ]
);

async fn run(ecs: &Ecs, input: StartTaskRequest, caller: Caller) -> Result<StartTaskResponse, ApiError> {
    let verbatim = capture(&input);
    launch::check_reference_id(input.reference_id.as_deref())?;
    let launch = Launch {
        overrides: overrides(input.overrides, input.volume_configurations, verbatim)?,
        group: input.group.filter(|group| !group.is_empty()),
        started_by: input.started_by.filter(|started_by| !started_by.is_empty()),
        launch_type: LaunchType::Ec2,
        network: network::configuration(input.network_configuration)?,
        tags: tag::tags(input.tags),
        propagate_tags: launch::propagate_tags(input.propagate_tags.as_deref()),
        enable_managed_tags: input.enable_ecs_managed_tags.unwrap_or_default(),
        enable_execute_command: input.enable_execute_command.unwrap_or_default(),
    };
    let caller = principal(caller);
    let cluster = input.cluster.as_deref();
    let definition = launch::task_definition(input.task_definition)?;
    let instances = input.container_instances.unwrap_or_default();
    let started = ecs.operations.start_task(&caller, cluster, &definition, &instances, launch, None).await?;
    Ok(StartTaskResponse {
        tasks: Some(tasks(&ecs.operations, &started.tasks, true)),
        failures: failures(started.failures),
    })
}
