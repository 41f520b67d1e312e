//! GetTaskProtection.

use super::operation;
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::encode::scalar::failures;
use crate::service::ecs::encode::task_protection::protected_tasks;
use crate::service::ecs::shapes::{GetTaskProtectionRequest, GetTaskProtectionResponse};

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
