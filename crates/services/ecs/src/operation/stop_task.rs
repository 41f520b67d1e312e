//! StopTask.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::task::tasks;
use crate::error::ApiError;
use crate::shapes::{StopTaskRequest, StopTaskResponse};

operation!("StopTask", ["cluster", "task", "reason"]);

async fn run(ecs: &Ecs, input: StopTaskRequest, caller: Caller) -> Result<StopTaskResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let reason = input.reason.as_deref();
    let task = input.task.unwrap_or_default();
    let view = ecs.operations.stop_task(&principal(caller), cluster, &task, reason).await?;
    Ok(StopTaskResponse { task: tasks(&ecs.operations, &[view], true).pop() })
}
