//! Task role credentials: static ones from the agent's configuration, or else temporary ones from a master.

use super::caller::Caller;
use crate::clock::wall_ms;
use crate::naming::format_rfc3339;
use crate::role::static_credentials;
use axum::Json;
use axum::http::StatusCode;
use barque_model::Timestamp;
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{GetRoleCredentialsRequest, GetRoleCredentialsResponse};
use serde::Serialize;
use std::time::Duration;

/// The credentials of a task role could not be fetched from a master.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("The agent is not connected to a master.")]
    Disconnected,
    #[error("The request to the master timed out.")]
    Timeout,
    #[error("{}", .0.message())]
    Rpc(#[from] tonic::Status),
}

/// Reported lifetime of static credentials. Clients refresh them before they expire and so pick up
/// configuration changes.
const STATIC_LIFETIME_MS: u64 = 60 * 60 * 1000;
/// Remaining lifetime below which credentials are renewed. AWS clients refresh at most 15 minutes before
/// expiry.
const RENEW_BEFORE_MS: u64 = 30 * 60 * 1000;
/// Timeout for the call to a master. AWS clients wait two seconds and then retry.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Document {
    role_arn: String,
    access_key_id: String,
    secret_access_key: String,
    token: String,
    expiration: Option<String>,
}

#[derive(Serialize)]
pub(super) struct ErrorBody {
    code: &'static str,
    message: String,
    #[serde(rename = "HTTPErrorCode")]
    status: u16,
}

pub(super) async fn task_credentials(
    caller: Caller,
) -> Result<Json<Document>, (StatusCode, Json<ErrorBody>)> {
    let error = |status: StatusCode, code, message| {
        (status, Json(ErrorBody { code, message, status: status.as_u16() }))
    };
    let (memory, roles) = (&caller.view.state, &caller.listener.endpoint.roles);
    let role = memory.task.overrides.task_role(&memory.definition.spec);
    if role.is_empty() {
        let message = "The task has no role.".to_owned();
        return Err(error(StatusCode::BAD_REQUEST, "NoCredentialsAssociated", message));
    }
    let given = match static_credentials(roles, role) {
        Some(configured) => GetRoleCredentialsResponse {
            role_arn: role.to_owned(),
            access_key_id: configured.access_key_id.clone(),
            secret_access_key: configured.secret_access_key.clone(),
            session_token: configured.session_token.clone(),
            expires_at_ms: wall_ms() + STATIC_LIFETIME_MS,
        },
        None => temporary(&caller).await.map_err(|reason| {
            error(StatusCode::INTERNAL_SERVER_ERROR, "CredentialsUninitialized", reason.to_string())
        })?,
    };
    Ok(Json(Document {
        role_arn: given.role_arn,
        access_key_id: given.access_key_id,
        secret_access_key: given.secret_access_key,
        token: given.session_token,
        expiration: format_rfc3339(Timestamp(given.expires_at_ms)),
    }))
}

/// Returns the task's temporary credentials. Cached ones are used while they have enough time left, or if
/// renewal fails.
async fn temporary(caller: &Caller) -> Result<GetRoleCredentialsResponse, FetchError> {
    let (endpoint, task) = (&caller.listener.endpoint, caller.view.id);
    let remaining_ms = |given: &GetRoleCredentialsResponse| given.expires_at_ms.saturating_sub(wall_ms());
    let cached =
        endpoint.credential_cache.0.lock().get(&task).cloned().filter(|given| remaining_ms(given) > 0);
    if let Some(cached) = &cached
        && remaining_ms(cached) > RENEW_BEFORE_MS
    {
        return Ok(cached.clone());
    }
    match fetch(caller).await {
        Ok(new) => {
            let mut cache = endpoint.credential_cache.0.lock();
            cache.retain(|_, given| remaining_ms(given) > 0);
            cache.insert(task, new.clone());
            Ok(new)
        }
        Err(reason) => cached.ok_or(reason),
    }
}

async fn fetch(caller: &Caller) -> Result<GetRoleCredentialsResponse, FetchError> {
    let endpoint = &caller.listener.endpoint;
    let master = endpoint.master.borrow().clone().ok_or(FetchError::Disconnected)?;
    let instance = endpoint.session.lock().identity.instance;
    let request = GetRoleCredentialsRequest {
        instance: instance.map(|id| id.to_string()).unwrap_or_default(),
        task: caller.view.id.to_string(),
    };
    let mut client = TaskServiceClient::new(master.session);
    let result = tokio::time::timeout(CALL_TIMEOUT, client.get_role_credentials(request)).await;
    let response = result.map_err(|_| FetchError::Timeout)?;
    Ok(response?.into_inner())
}
