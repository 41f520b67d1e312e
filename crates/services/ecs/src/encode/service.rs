//! Encodes services and their deployments.

use barque_model::task_definition::NetworkMode;
use barque_model::{
    Deployment, DeploymentConfiguration, DeploymentController, LaunchType, Scope, Service, ServiceEvent,
    fargate,
};
use barque_operations::service::ServiceView;

use super::rollout::rollout;
use super::scalar::{count, tags, text, time};
use super::task_set::task_set;
use super::{capacity, network, placement, routing};
use crate::request_id::uuid;
use crate::shapes;
use crate::verbatim::{ROLE, restore};

pub(crate) fn service(view: &ServiceView, scope: &Scope, include_tags: bool) -> shapes::Service {
    let service = &view.service;
    let is_external = service.controller == DeploymentController::External;
    let ecs_deployments = service.deployments.iter().filter(|_| !is_external);
    let has_role =
        is_external || view.network_mode == Some(NetworkMode::Awsvpc) || service.routing.receives_traffic();
    let shape = shapes::Service {
        service_arn: Some(view.arn.clone()),
        service_name: Some(service.key.name.to_string()),
        cluster_arn: Some(scope.cluster(&service.key.cluster)),
        load_balancers: Some(routing::load_balancers(&service.routing)),
        service_registries: Some(routing::registries(&service.routing)),
        status: Some(service.status.to_string()),
        desired_count: count(service.desired_count),
        running_count: count(view.running_count),
        pending_count: count(view.pending_count),
        launch_type: launch_type(service),
        capacity_provider_strategy: Some(capacity::strategy(&service.capacity_provider_strategy)),
        platform_family: is_fargate(service).then(|| fargate::PLATFORM_FAMILY.to_owned()),
        task_definition: service.definition.as_ref().map(|definition| scope.task_definition(definition)),
        deployment_configuration: Some(configuration(&service.deployment_configuration)),
        deployments: Some(
            ecs_deployments
                .clone()
                .map(|deployment| deployment_shape(view, scope, service, deployment))
                .collect(),
        ),
        task_sets: is_external
            .then(|| view.task_sets.iter().map(|view| task_set(view, scope, include_tags)).collect()),
        events: Some(service.events.iter().map(|event| self::event(service, event)).collect()),
        created_at: Some(time(service.created_at)),
        role_arn: given_role(service, scope).or_else(|| has_role.then(|| service_linked_role(scope))),
        resource_management_type: Some("CUSTOMER".to_owned()),
        created_by: text(&service.created_by),
        placement_constraints: Some(placement::constraints(&service.placement_constraints)),
        placement_strategy: Some(placement::strategies(&service.placement_strategy)),
        network_configuration: network::configuration(service.network.as_ref()),
        scheduling_strategy: Some(service.scheduling_strategy.to_string()),
        deployment_controller: Some(shapes::DeploymentController {
            r#type: Some(service.controller.to_string()),
        }),
        availability_zone_rebalancing: Some(
            if service.settings.availability_zone_rebalancing { "ENABLED" } else { "DISABLED" }.to_owned(),
        ),
        enable_ecs_managed_tags: Some(service.settings.enable_managed_tags),
        enable_execute_command: Some(service.settings.enable_execute_command),
        propagate_tags: Some(service.settings.propagate_tags.to_string()),
        health_check_grace_period_seconds: count(service.settings.health_check_grace_period_s),
        current_service_deployment: service
            .history
            .first()
            .map(|record| scope.service_deployment(&service.key, record.id)),
        current_service_revisions: Some(
            ecs_deployments.map(|deployment| revision(view, scope, deployment)).collect(),
        ),
        tags: tags(&service.tags, include_tags),
        ..Default::default()
    };
    let mut shape = restore(shape, &service.verbatim);
    if is_fargate(service) {
        shape.platform_version.get_or_insert_with(|| "LATEST".to_owned());
    }
    shape
}

/// Returns the ARN of the `role` that the service was created with, which may have been given as a name.
fn given_role(service: &Service, scope: &Scope) -> Option<String> {
    let role: String = serde_json::from_str(service.verbatim.0.get(ROLE)?).ok()?;
    if role.is_empty() || role.starts_with("arn:") {
        return text(&role);
    }
    Some(scope.global_arn("iam", format_args!("role/{}", role.trim_start_matches('/'))))
}

/// Returns the role that ECS assigns to services with network mode `awsvpc`, routing or an EXTERNAL
/// controller.
fn service_linked_role(scope: &Scope) -> String {
    scope.global_arn("iam", "role/aws-service-role/ecs.amazonaws.com/AWSServiceRoleForECS")
}

/// Encodes `launchType`, which is omitted if the service has a capacity provider strategy.
fn launch_type(service: &Service) -> Option<String> {
    service.capacity_provider_strategy.is_empty().then(|| service.launch_type.to_string())
}

fn is_fargate(service: &Service) -> bool {
    service.launch_type == LaunchType::Fargate
}

fn revision(
    view: &ServiceView,
    scope: &Scope,
    deployment: &Deployment,
) -> shapes::ServiceCurrentRevisionSummary {
    let (running, pending) = view.deployments.get(&deployment.id).copied().unwrap_or_default();
    shapes::ServiceCurrentRevisionSummary {
        arn: Some(scope.service_revision(&view.service.key, deployment.id)),
        requested_task_count: count(deployment.desired_count),
        running_task_count: count(running),
        pending_task_count: count(pending),
    }
}

pub(super) fn configuration(configuration: &DeploymentConfiguration) -> shapes::DeploymentConfiguration {
    let breaker = configuration.circuit_breaker;
    shapes::DeploymentConfiguration {
        maximum_percent: count(configuration.maximum_percent),
        minimum_healthy_percent: count(configuration.minimum_healthy_percent),
        deployment_circuit_breaker: Some(shapes::DeploymentCircuitBreaker {
            enable: Some(breaker.enable),
            rollback: Some(breaker.rollback),
            reset_on_healthy_task: Some(breaker.reset_on_healthy_task),
            threshold_configuration: Some(shapes::ThresholdConfiguration {
                r#type: Some(breaker.threshold.kind.to_string()),
                value: count(breaker.threshold.value),
            }),
        }),
        ..rollout(&configuration.rollout)
    }
}

fn deployment_shape(
    view: &ServiceView,
    scope: &Scope,
    service: &Service,
    deployment: &Deployment,
) -> shapes::Deployment {
    let (running, pending) = view.deployments.get(&deployment.id).copied().unwrap_or_default();
    let shape = shapes::Deployment {
        id: Some(deployment.id.to_string()),
        status: Some(deployment.status.to_string()),
        task_definition: Some(scope.task_definition(&deployment.definition)),
        desired_count: count(deployment.desired_count),
        running_count: count(running),
        pending_count: count(pending),
        failed_tasks: count(deployment.failed_tasks),
        created_at: Some(time(deployment.created_at)),
        updated_at: Some(time(deployment.updated_at)),
        launch_type: launch_type(service),
        platform_version: is_fargate(service).then(|| fargate::PLATFORM_VERSION.to_owned()),
        platform_family: is_fargate(service).then(|| fargate::PLATFORM_FAMILY.to_owned()),
        capacity_provider_strategy: Some(capacity::strategy(&service.capacity_provider_strategy)),
        network_configuration: network::configuration(
            service.revision(deployment.id).and_then(|revision| revision.network.as_ref()),
        ),
        service_connect_configuration: service.routing_of(deployment.id).and_then(routing::service_connect),
        service_connect_resources: service
            .routing_of(deployment.id)
            .and_then(routing::service_connect_resources),
        volume_configurations: service
            .revision(deployment.id)
            .and_then(|revision| super::volume::configurations(&revision.volumes)),
        rollout_state: Some(deployment.rollout_state.to_string()),
        rollout_state_reason: text(&deployment.rollout_state_reason),
        ..Default::default()
    };
    restore(shape, &service.verbatim)
}

/// Encodes a service event. Event IDs are unique only within a service, so the UUID also includes the
/// service's creation time.
fn event(service: &Service, event: &ServiceEvent) -> shapes::ServiceEvent {
    shapes::ServiceEvent {
        id: Some(uuid(u128::from(service.created_at.0) << 64 | u128::from(event.id))),
        created_at: Some(time(event.at)),
        message: Some(event.message.clone()),
    }
}
