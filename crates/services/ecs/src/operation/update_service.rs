//! UpdateService.

use barque_gateway::Caller;
use barque_model::DeploymentController;
use barque_operations::service::ServiceUpdate;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::{capacity, network, number, placement, routing, service as decode};
use crate::encode::service::service;
use crate::error::ApiError;
use crate::shapes::{UpdateServiceRequest, UpdateServiceResponse};
use crate::verbatim::capture_update;

operation!(
    "UpdateService",
    [
        "cluster",
        "service",
        "desiredCount",
        "taskDefinition",
        "deploymentConfiguration.maximumPercent",
        "deploymentConfiguration.minimumHealthyPercent",
        "deploymentConfiguration.strategy",
        "deploymentConfiguration.bakeTimeInMinutes",
        "deploymentConfiguration.linearConfiguration",
        "deploymentConfiguration.canaryConfiguration",
        "deploymentConfiguration.lifecycleHooks",
        "deploymentConfiguration.alarms",
        "deploymentConfiguration.earlySuccessCriteria",
        "deploymentController.type=ECS",
        "placementConstraints",
        "placementStrategy",
        "capacityProviderStrategy",
        "networkConfiguration",
        "platformVersion=LATEST",
        "platformVersion=1.3.0",
        "platformVersion=1.4.0",
        "forceNewDeployment",
        "availabilityZoneRebalancing",
        "deploymentConfiguration.deploymentCircuitBreaker",
        "healthCheckGracePeriodSeconds",
        "enableExecuteCommand",
        "enableECSManagedTags",
        "propagateTags",
        "monitoring",
        "loadBalancers",
        "serviceRegistries",
        "serviceConnectConfiguration.enabled",
        "serviceConnectConfiguration.namespace",
        "serviceConnectConfiguration.services.portName",
        "serviceConnectConfiguration.services.discoveryName",
        "serviceConnectConfiguration.services.clientAliases.port",
        "serviceConnectConfiguration.services.clientAliases.dnsName",
        "serviceConnectConfiguration.services.timeout",
        "serviceConnectConfiguration.logConfiguration",
        "serviceConnectConfiguration.accessLogConfiguration",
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
    ]
);

async fn run(
    ecs: &Ecs,
    input: UpdateServiceRequest,
    caller: Caller,
) -> Result<UpdateServiceResponse, ApiError> {
    let verbatim = capture_update(&input);
    let cluster = input.cluster.as_deref();
    let name = input.service.unwrap_or_default();
    let settings = decode::settings(
        input.health_check_grace_period_seconds,
        (input.enable_execute_command, input.enable_ecs_managed_tags),
        input.propagate_tags.as_deref(),
        input.availability_zone_rebalancing.as_deref(),
        input.monitoring,
    )?;
    let update = ServiceUpdate {
        settings,
        task_definition: input.task_definition.filter(|name| !name.is_empty()),
        desired_count: number::optional("desiredCount", input.desired_count)?,
        deployment_configuration: decode::configuration(input.deployment_configuration)?,
        placement_constraints: input.placement_constraints.map(placement::constraints).transpose()?,
        placement_strategy: input.placement_strategy.map(placement::strategies).transpose()?,
        capacity_provider_strategy: input
            .capacity_provider_strategy
            .map(|items| capacity::strategy(&ecs.operations, items))
            .transpose()?,
        network: network::configuration(input.network_configuration)?,
        force_new_deployment: input.force_new_deployment.unwrap_or_default(),
        controller: input.deployment_controller.map(|_| DeploymentController::Ecs),
        revision: None,
        routing: routing::change(
            input.load_balancers,
            input.service_registries,
            input.service_connect_configuration,
        )?,
        volumes: crate::decode::volume::configurations(input.volume_configurations)?,
        verbatim,
    };
    let view = ecs.operations.update_service(&principal(caller), cluster, &name, update).await?;
    Ok(UpdateServiceResponse { service: Some(service(&view, ecs.scope(), true)) })
}
