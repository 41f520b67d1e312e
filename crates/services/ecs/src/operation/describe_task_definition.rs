//! DescribeTaskDefinition.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::tag::includes;
use crate::encode::scalar::tags;
use crate::encode::task_definition::task_definition;
use crate::error::ApiError;
use crate::shapes::{DescribeTaskDefinitionRequest, DescribeTaskDefinitionResponse};

operation!("DescribeTaskDefinition", ["taskDefinition", "include"]);

async fn run(
    ecs: &Ecs,
    input: DescribeTaskDefinitionRequest,
    _caller: Caller,
) -> Result<DescribeTaskDefinitionResponse, ApiError> {
    let name = input.task_definition.unwrap_or_default();
    let definition = ecs.operations.describe_task_definition(&name, Consistency::Linearizable).await?;
    Ok(DescribeTaskDefinitionResponse {
        task_definition: Some(task_definition(&definition, ecs.scope())),
        tags: Some(tags(&definition.spec.tags, includes(input.include.as_ref(), "TAGS")).unwrap_or_default()),
    })
}
