//! UpdateTaskProtection.

use barque_gateway::Caller;
use barque_model::limits;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::number;
use crate::encode::scalar::failures;
use crate::encode::task_protection::protected_tasks;
use crate::error::ApiError;
use crate::shapes::{UpdateTaskProtectionRequest, UpdateTaskProtectionResponse};

operation!("UpdateTaskProtection", ["cluster", "tasks", "protectionEnabled", "expiresInMinutes"]);

async fn run(
    ecs: &Ecs,
    input: UpdateTaskProtectionRequest,
    caller: Caller,
) -> Result<UpdateTaskProtectionResponse, ApiError> {
    let minutes = number::optional("expiresInMinutes", input.expires_in_minutes)?;
    let enabled = input.protection_enabled.unwrap_or_default();
    let minutes = enabled.then(|| minutes.unwrap_or(limits::PROTECTION_MINUTES_DEFAULT));
    let cluster = input.cluster.as_deref();
    let tasks = input.tasks.unwrap_or_default();
    let described = ecs.operations.protect_tasks(&principal(caller), cluster, &tasks, minutes).await?;
    Ok(UpdateTaskProtectionResponse {
        protected_tasks: protected_tasks(&described.found),
        failures: failures(described.failures),
    })
}
