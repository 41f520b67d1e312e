//! UpdateTaskSet.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::task_set::scale;
use crate::encode::task_set::task_set;
use crate::error::ApiError;
use crate::shapes::{UpdateTaskSetRequest, UpdateTaskSetResponse};

operation!("UpdateTaskSet", ["cluster", "service", "taskSet", "scale"]);

async fn run(
    ecs: &Ecs,
    input: UpdateTaskSetRequest,
    caller: Caller,
) -> Result<UpdateTaskSetResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let service = input.service.unwrap_or_default();
    let name = input.task_set.unwrap_or_default();
    let scale = scale(input.scale)?;
    let caller = principal(caller);
    let scaled = ecs.operations.scale_task_set(&caller, cluster, &service, &name, scale);
    Ok(UpdateTaskSetResponse { task_set: Some(task_set(&scaled.await?, ecs.scope(), false)) })
}
