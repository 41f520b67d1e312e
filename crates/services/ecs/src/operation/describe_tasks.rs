//! DescribeTasks.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::tag::includes;
use crate::encode::scalar::failures;
use crate::encode::task::tasks;
use crate::error::ApiError;
use crate::shapes::{DescribeTasksRequest, DescribeTasksResponse};

operation!("DescribeTasks", ["cluster", "tasks", "include"]);

async fn run(
    ecs: &Ecs,
    input: DescribeTasksRequest,
    _caller: Caller,
) -> Result<DescribeTasksResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let ids = input.tasks.unwrap_or_default();
    let described = ecs.operations.describe_tasks(cluster, &ids, Consistency::Linearizable).await?;
    let include_tags = includes(input.include.as_ref(), "TAGS");
    Ok(DescribeTasksResponse {
        tasks: Some(tasks(&ecs.operations, &described.found, include_tags)),
        failures: failures(described.failures),
    })
}
