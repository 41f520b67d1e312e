//! DeregisterContainerInstance.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::container_instance::container_instance;
use crate::error::ApiError;
use crate::shapes::{DeregisterContainerInstanceRequest, DeregisterContainerInstanceResponse};

operation!("DeregisterContainerInstance", ["cluster", "containerInstance", "force"]);

async fn run(
    ecs: &Ecs,
    input: DeregisterContainerInstanceRequest,
    caller: Caller,
) -> Result<DeregisterContainerInstanceResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let instance = input.container_instance.unwrap_or_default();
    let caller = principal(caller);
    let force = input.force.unwrap_or_default();
    let view = ecs.operations.deregister_instance(&caller, cluster, &instance, force).await?;
    Ok(DeregisterContainerInstanceResponse { container_instance: Some(container_instance(&view, false)) })
}
