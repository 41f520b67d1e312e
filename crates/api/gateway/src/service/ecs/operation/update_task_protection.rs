//! UpdateTaskProtection.

use barque_model::limits;

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::number;
use crate::service::ecs::encode::scalar::failures;
use crate::service::ecs::encode::task_protection::protected_tasks;
use crate::service::ecs::shapes::{UpdateTaskProtectionRequest, UpdateTaskProtectionResponse};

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
