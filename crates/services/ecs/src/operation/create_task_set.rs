//! CreateTaskSet.

use barque_gateway::Caller;
use barque_model::{LaunchType, Routing};
use barque_operations::task_set::TaskSetRequest;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::capacity::capacity;
use crate::decode::task_set::scale;
use crate::decode::{launch, network, routing, tag};
use crate::encode::task_set::task_set;
use crate::error::ApiError;
use crate::shapes::{CreateTaskSetRequest, CreateTaskSetResponse};
use crate::verbatim::capture;

operation!(
    "CreateTaskSet",
    [
        "cluster",
        "service",
        "taskDefinition",
        "externalId",
        "launchType",
        "networkConfiguration",
        "platformVersion=LATEST",
        "platformVersion=1.3.0",
        "platformVersion=1.4.0",
        "capacityProviderStrategy",
        "scale",
        "clientToken",
        "tags",
        "loadBalancers.targetGroupArn",
        "loadBalancers.loadBalancerName",
        "loadBalancers.containerName",
        "loadBalancers.containerPort",
        "serviceRegistries",
    ]
);

async fn run(
    ecs: &Ecs,
    input: CreateTaskSetRequest,
    caller: Caller,
) -> Result<CreateTaskSetResponse, ApiError> {
    let verbatim = capture(&input);
    let request = TaskSetRequest {
        task_definition: launch::task_definition(input.task_definition)?,
        external_id: input.external_id.unwrap_or_default(),
        scale: scale(input.scale)?,
        launch_type: launch::launch_type(input.launch_type.as_deref())?.unwrap_or(LaunchType::Ec2),
        capacity: capacity(&ecs.operations, input.launch_type.as_deref(), input.capacity_provider_strategy)?,
        network: network::configuration(input.network_configuration)?,
        tags: tag::tags(input.tags),
        routing: routing::change(input.load_balancers, input.service_registries, None)?
            .applied_to(&Routing::default()),
        verbatim,
    };
    let cluster = input.cluster.as_deref();
    let token = input.client_token.as_deref();
    let service = input.service.unwrap_or_default();
    let caller = principal(caller);
    let created = ecs.operations.create_task_set(&caller, cluster, &service, request, token);
    Ok(CreateTaskSetResponse { task_set: Some(task_set(&created.await?, ecs.scope(), true)) })
}
