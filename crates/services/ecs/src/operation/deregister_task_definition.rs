//! DeregisterTaskDefinition.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::task_definition::task_definition;
use crate::error::ApiError;
use crate::shapes::{DeregisterTaskDefinitionRequest, DeregisterTaskDefinitionResponse};

operation!("DeregisterTaskDefinition", ["taskDefinition"]);

async fn run(
    ecs: &Ecs,
    input: DeregisterTaskDefinitionRequest,
    caller: Caller,
) -> Result<DeregisterTaskDefinitionResponse, ApiError> {
    let name = input.task_definition.unwrap_or_default();
    let definition = ecs.operations.deregister_task_definition(&principal(caller), &name).await?;
    Ok(DeregisterTaskDefinitionResponse { task_definition: Some(task_definition(&definition, ecs.scope())) })
}
