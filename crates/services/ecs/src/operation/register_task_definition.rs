//! RegisterTaskDefinition.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::task_definition::spec;
use crate::encode::scalar::tags;
use crate::encode::task_definition::task_definition;
use crate::error::ApiError;
use crate::shapes::{RegisterTaskDefinitionRequest, RegisterTaskDefinitionResponse};

// All fields are stored and returned. Features that an instance does not support are rejected at placement;
// see `barque_model::capability`.
operation!(
    "RegisterTaskDefinition",
    [
        "family",
        "taskRoleArn",
        "executionRoleArn",
        "networkMode",
        "containerDefinitions",
        "volumes",
        "placementConstraints",
        "requiresCompatibilities",
        "cpu",
        "memory",
        "tags",
        "pidMode",
        "ipcMode",
        "proxyConfiguration",
        "inferenceAccelerators",
        "ephemeralStorage",
        "runtimePlatform",
        "enableFaultInjection",
        "trustedExecutionConfiguration",
    ]
);

async fn run(
    ecs: &Ecs,
    input: RegisterTaskDefinitionRequest,
    caller: Caller,
) -> Result<RegisterTaskDefinitionResponse, ApiError> {
    let definition = ecs.operations.register_task_definition(&principal(caller), spec(input)?).await?;
    Ok(RegisterTaskDefinitionResponse {
        task_definition: Some(task_definition(&definition, ecs.scope())),
        tags: tags(&definition.spec.tags, !definition.spec.tags.is_empty()),
    })
}
