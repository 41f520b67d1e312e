//! UpdateContainerAgent.

use barque_gateway::Caller;

use super::operation;
use crate::Ecs;
use crate::encode::container_instance::container_instance;
use crate::error::ApiError;
use crate::shapes::{self, UpdateContainerAgentRequest, UpdateContainerAgentResponse};

operation!("UpdateContainerAgent", ["cluster", "containerInstance"]);

async fn run(
    ecs: &Ecs,
    input: UpdateContainerAgentRequest,
    caller: Caller,
) -> Result<UpdateContainerAgentResponse, ApiError> {
    let instance = input.container_instance.unwrap_or_default();
    let updated =
        ecs.operations.update_agent_to_master_release(&caller.arn, input.cluster.as_deref(), &instance);
    let updating = shapes::ContainerInstance {
        agent_update_status: Some("UPDATING".to_owned()),
        ..container_instance(&updated.await?, false)
    };
    Ok(UpdateContainerAgentResponse { container_instance: Some(updating) })
}
