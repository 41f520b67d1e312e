//! UpdateContainerInstancesState.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::container_instance::container_instance;
use crate::encode::scalar::failures;
use crate::error::ApiError;
use crate::shapes::{UpdateContainerInstancesStateRequest, UpdateContainerInstancesStateResponse};

operation!("UpdateContainerInstancesState", ["cluster", "containerInstances", "status"]);

async fn run(
    ecs: &Ecs,
    input: UpdateContainerInstancesStateRequest,
    caller: Caller,
) -> Result<UpdateContainerInstancesStateResponse, ApiError> {
    let ids = input.container_instances.unwrap_or_default();
    let status = input.status.unwrap_or_default();
    let caller = principal(caller);
    let cluster = input.cluster.as_deref();
    let described = ecs.operations.set_instances_status(&caller, cluster, &ids, &status).await?;
    Ok(UpdateContainerInstancesStateResponse {
        container_instances: Some(
            described.found.iter().map(|view| container_instance(view, false)).collect(),
        ),
        failures: failures(described.failures),
    })
}
