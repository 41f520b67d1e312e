//! DeleteTaskDefinitions.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::scalar::failures;
use crate::encode::task_definition::task_definition;
use crate::error::ApiError;
use crate::shapes::{DeleteTaskDefinitionsRequest, DeleteTaskDefinitionsResponse};

operation!("DeleteTaskDefinitions", ["taskDefinitions"]);

async fn run(
    ecs: &Ecs,
    input: DeleteTaskDefinitionsRequest,
    caller: Caller,
) -> Result<DeleteTaskDefinitionsResponse, ApiError> {
    let names = input.task_definitions.unwrap_or_default();
    let deleted = ecs.operations.delete_task_definitions(&principal(caller), &names).await?;
    Ok(DeleteTaskDefinitionsResponse {
        task_definitions: Some(
            deleted.found.iter().map(|definition| task_definition(definition, ecs.scope())).collect(),
        ),
        failures: failures(deleted.failures),
    })
}
