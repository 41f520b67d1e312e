//! UpdateServicePrimaryTaskSet.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::task_set::task_set;
use crate::error::ApiError;
use crate::shapes::{UpdateServicePrimaryTaskSetRequest, UpdateServicePrimaryTaskSetResponse};

operation!("UpdateServicePrimaryTaskSet", ["cluster", "service", "primaryTaskSet"]);

async fn run(
    ecs: &Ecs,
    input: UpdateServicePrimaryTaskSetRequest,
    caller: Caller,
) -> Result<UpdateServicePrimaryTaskSetResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let service = input.service.unwrap_or_default();
    let name = input.primary_task_set.unwrap_or_default();
    let caller = principal(caller);
    let promoted = ecs.operations.promote_task_set(&caller, cluster, &service, &name);
    Ok(UpdateServicePrimaryTaskSetResponse { task_set: Some(task_set(&promoted.await?, ecs.scope(), false)) })
}
