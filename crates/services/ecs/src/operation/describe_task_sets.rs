//! DescribeTaskSets.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::tag::includes;
use crate::encode::scalar::failures;
use crate::encode::task_set::task_set;
use crate::error::ApiError;
use crate::shapes::{DescribeTaskSetsRequest, DescribeTaskSetsResponse};

operation!("DescribeTaskSets", ["cluster", "service", "taskSets", "include"]);

async fn run(
    ecs: &Ecs,
    input: DescribeTaskSetsRequest,
    _caller: Caller,
) -> Result<DescribeTaskSetsResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let service = input.service.unwrap_or_default();
    let names = input.task_sets.unwrap_or_default();
    let described =
        ecs.operations.describe_task_sets(cluster, &service, &names, Consistency::Linearizable).await?;
    let tags = includes(input.include.as_ref(), "TAGS");
    Ok(DescribeTaskSetsResponse {
        task_sets: Some(described.found.iter().map(|view| task_set(view, ecs.scope(), tags)).collect()),
        failures: failures(described.failures),
    })
}
