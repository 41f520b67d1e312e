//! ContinueServiceDeployment.

use barque_gateway::Caller;
use barque_model::HookAction;

use super::{operation, principal};
use crate::Ecs;
use crate::error::ApiError;
use crate::shapes::{ContinueServiceDeploymentRequest, ContinueServiceDeploymentResponse};

operation!("ContinueServiceDeployment", ["serviceDeploymentArn", "hookId", "action"]);

async fn run(
    ecs: &Ecs,
    input: ContinueServiceDeploymentRequest,
    caller: Caller,
) -> Result<ContinueServiceDeploymentResponse, ApiError> {
    let arn = input.service_deployment_arn.unwrap_or_default();
    let hook = input.hook_id.unwrap_or_default();
    let action = input.action.as_deref().and_then(HookAction::parse).unwrap_or(HookAction::Continue);
    let arn = ecs.operations.continue_service_deployment(&principal(caller), &arn, &hook, action).await?;
    Ok(ContinueServiceDeploymentResponse { service_deployment_arn: Some(arn) })
}
