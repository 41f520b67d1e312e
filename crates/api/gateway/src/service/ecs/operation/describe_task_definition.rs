//! DescribeTaskDefinition.

use barque_operations::Consistency;

use super::operation;
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::tag::includes;
use crate::service::ecs::encode::scalar::tags;
use crate::service::ecs::encode::task_definition::task_definition;
use crate::service::ecs::shapes::{DescribeTaskDefinitionRequest, DescribeTaskDefinitionResponse};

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
