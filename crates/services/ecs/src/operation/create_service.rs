//! CreateService.

use barque_gateway::Caller;
use barque_model::{DeploymentController, Invalid, LaunchType, Routing, SchedulingStrategy};
use barque_operations::service::ServiceRequest;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::capacity::capacity;
use crate::decode::{launch, network, number, placement, routing, service as decode, tag};
use crate::encode::service::service;
use crate::error::ApiError;
use crate::shapes::{CreateServiceRequest, CreateServiceResponse};
use crate::verbatim::capture;

operation!(
    "CreateService",
    [
        "cluster",
        "serviceName",
        "taskDefinition",
        "desiredCount",
        "clientToken",
        "launchType",
        "platformVersion=LATEST",
        "platformVersion=1.3.0",
        "platformVersion=1.4.0",
        "networkConfiguration",
        "capacityProviderStrategy",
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
        "deploymentController.type=EXTERNAL",
        "placementConstraints",
        "placementStrategy",
        "schedulingStrategy",
        "tags",
        "availabilityZoneRebalancing",
        "deploymentConfiguration.deploymentCircuitBreaker",
        "healthCheckGracePeriodSeconds",
        "enableExecuteCommand",
        "enableECSManagedTags",
        "propagateTags",
        "monitoring",
        "loadBalancers",
        "role",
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
    input: CreateServiceRequest,
    caller: Caller,
) -> Result<CreateServiceResponse, ApiError> {
    let verbatim = capture(&input);
    let settings = decode::settings(
        input.health_check_grace_period_seconds,
        (input.enable_execute_command, input.enable_ecs_managed_tags),
        input.propagate_tags.as_deref(),
        input.availability_zone_rebalancing.as_deref(),
        input.monitoring,
    )?;
    let controller = input.deployment_controller.and_then(|controller| controller.r#type);
    let controller = controller.as_deref().and_then(DeploymentController::parse);
    let controller = controller.unwrap_or(DeploymentController::Ecs);
    let task_definition = input.task_definition.unwrap_or_default();
    if controller == DeploymentController::Ecs && task_definition.is_empty() {
        return Err(Invalid::parameter("TaskDefinition can not be blank.").into());
    }
    let routing =
        routing::change(input.load_balancers, input.service_registries, input.service_connect_configuration)?;
    let has_load_balancer = routing.load_balancers.as_ref().is_some_and(|list| !list.is_empty());
    if input.role.as_ref().is_some_and(|role| !role.is_empty()) && !has_load_balancer {
        let message = "IAM roles are only valid for services configured to use load balancers.";
        return Err(Invalid::parameter(message).into());
    }
    let request = ServiceRequest {
        settings,
        name: input.service_name.unwrap_or_default(),
        controller,
        task_definition,
        desired_count: number::optional("desiredCount", input.desired_count)?,
        deployment_configuration: decode::configuration(input.deployment_configuration)?,
        scheduling_strategy: decode::scheduling_strategy(input.scheduling_strategy.as_deref())?
            .unwrap_or(SchedulingStrategy::Replica),
        placement_constraints: placement::constraints(input.placement_constraints.unwrap_or_default())?,
        placement_strategy: placement::strategies(input.placement_strategy.unwrap_or_default())?,
        capacity: capacity(&ecs.operations, input.launch_type.as_deref(), input.capacity_provider_strategy)?,
        launch_type: launch::launch_type(input.launch_type.as_deref())?.unwrap_or(LaunchType::Ec2),
        network: network::configuration(input.network_configuration)?,
        tags: tag::tags(input.tags),
        routing: routing.applied_to(&Routing::default()),
        role: input.role,
        volumes: crate::decode::volume::configurations(input.volume_configurations)?.unwrap_or_default(),
        verbatim,
    };
    let cluster = input.cluster.as_deref();
    let token = input.client_token.as_deref();
    let view = ecs.operations.create_service(&principal(caller), cluster, request, token).await?;
    Ok(CreateServiceResponse { service: Some(service(&view, ecs.scope(), true)) })
}
