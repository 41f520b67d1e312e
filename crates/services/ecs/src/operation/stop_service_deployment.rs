//! StopServiceDeployment.

use barque_gateway::Caller;
use barque_operations::service_deployment::StopType;

use super::{operation, principal};
use crate::Ecs;
use crate::error::ApiError;
use crate::shapes::{StopServiceDeploymentRequest, StopServiceDeploymentResponse};

operation!("StopServiceDeployment", ["serviceDeploymentArn", "stopType"]);

async fn run(
    ecs: &Ecs,
    input: StopServiceDeploymentRequest,
    caller: Caller,
) -> Result<StopServiceDeploymentResponse, ApiError> {
    let arn = input.service_deployment_arn.unwrap_or_default();
    let stop_type =
        if input.stop_type.as_deref() == Some("ABORT") { StopType::Abort } else { StopType::Rollback };
    let arn = ecs.operations.stop_service_deployment(&principal(caller), &arn, stop_type).await?;
    Ok(StopServiceDeploymentResponse { service_deployment_arn: Some(arn) })
}
