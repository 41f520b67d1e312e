//! DescribeContainerInstances.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::tag::includes;
use crate::encode::container_instance::{container_instance, health};
use crate::encode::scalar::failures;
use crate::error::ApiError;
use crate::shapes::{
    ContainerInstance, DescribeContainerInstancesRequest, DescribeContainerInstancesResponse,
};

operation!("DescribeContainerInstances", ["cluster", "containerInstances", "include"]);

async fn run(
    ecs: &Ecs,
    input: DescribeContainerInstancesRequest,
    _caller: Caller,
) -> Result<DescribeContainerInstancesResponse, ApiError> {
    let ids = input.container_instances.unwrap_or_default();
    let cluster = input.cluster.as_deref();
    let described = ecs.operations.describe_instances(cluster, &ids, Consistency::Linearizable).await?;
    let tags = includes(input.include.as_ref(), "TAGS");
    let with_health = includes(input.include.as_ref(), "CONTAINER_INSTANCE_HEALTH");
    let replica = ecs.operations.replica();
    Ok(DescribeContainerInstancesResponse {
        container_instances: Some(
            described
                .found
                .iter()
                .map(|view| ContainerInstance {
                    health_status: with_health
                        .then(|| replica.with_state(|state| health(&view.instance, state.now()))),
                    ..container_instance(view, tags)
                })
                .collect(),
        ),
        failures: failures(described.failures),
    })
}
