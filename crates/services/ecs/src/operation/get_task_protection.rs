//! GetTaskProtection.

use barque_gateway::Caller;

use super::operation;
use crate::Ecs;
use crate::encode::scalar::failures;
use crate::encode::task_protection::protected_tasks;
use crate::error::ApiError;
use crate::shapes::{GetTaskProtectionRequest, GetTaskProtectionResponse};

operation!("GetTaskProtection", ["cluster", "tasks"]);

async fn run(
    ecs: &Ecs,
    input: GetTaskProtectionRequest,
    _caller: Caller,
) -> Result<GetTaskProtectionResponse, ApiError> {
    let tasks = input.tasks.unwrap_or_default();
    let described = ecs.operations.describe_protection(input.cluster.as_deref(), &tasks).await?;
    Ok(GetTaskProtectionResponse {
        protected_tasks: protected_tasks(&described.found),
        failures: failures(described.failures),
    })
}
