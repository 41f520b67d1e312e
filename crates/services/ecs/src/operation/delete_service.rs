//! DeleteService.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::service::service;
use crate::error::ApiError;
use crate::shapes::{DeleteServiceRequest, DeleteServiceResponse};

operation!("DeleteService", ["cluster", "service", "force"]);

async fn run(
    ecs: &Ecs,
    input: DeleteServiceRequest,
    caller: Caller,
) -> Result<DeleteServiceResponse, ApiError> {
    let cluster = input.cluster.as_deref();
    let name = input.service.unwrap_or_default();
    let force = input.force.unwrap_or_default();
    let view = ecs.operations.delete_service(&principal(caller), cluster, &name, force).await?;
    Ok(DeleteServiceResponse { service: Some(service(&view, ecs.scope(), true)) })
}
