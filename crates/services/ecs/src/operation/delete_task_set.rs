//! DeleteTaskSet.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::task_set::task_set;
use crate::error::ApiError;
use crate::shapes::{DeleteTaskSetRequest, DeleteTaskSetResponse};

operation!("DeleteTaskSet", ["cluster", "service", "taskSet", "force"]);

async fn run(
    ecs: &Ecs,
    input: DeleteTaskSetRequest,
    caller: Caller,
) -> Result<DeleteTaskSetResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let service = input.service.unwrap_or_default();
    let name = input.task_set.unwrap_or_default();
    let force = input.force.unwrap_or_default();
    let caller = principal(caller);
    let deleted = ecs.operations.delete_task_set(&caller, cluster, &service, &name, force);
    Ok(DeleteTaskSetResponse { task_set: Some(task_set(&deleted.await?, ecs.scope(), false)) })
}
