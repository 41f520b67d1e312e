//! Task role credentials: static ones from the agent's configuration, or else temporary ones from a master.

use super::caller::Caller;
use super::state::ActiveListener;
use crate::clock::wall_ms;
use crate::naming::format_rfc3339;
use crate::role::static_credentials;
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use barque_model::Timestamp;
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{GetRoleCredentialsRequest, GetRoleCredentialsResponse};
use serde::Serialize;
use std::sync::Arc;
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
struct Document {
    role_arn: String,
    access_key_id: String,
    secret_access_key: String,
    token: String,
    expiration: Option<String>,
}

#[derive(Serialize)]
struct ErrorBody {
    code: &'static str,
    message: String,
    #[serde(rename = "HTTPErrorCode")]
    status: u16,
}

/// Serves the credentials of the container with the path ID `id`. `version` appears only in errors.
pub(super) async fn get(listener: &Arc<ActiveListener>, version: u8, id: &str) -> Result<Response, Response> {
    let error = |status: StatusCode, code, message: &str| {
        let message = format!("CredentialsV{version}Request: {message}");
        (status, Json(ErrorBody { code, message, status: status.as_u16() })).into_response()
    };
    if id.is_empty() {
        return Err(error(StatusCode::BAD_REQUEST, "NoIdInRequest", "No Credential ID in the request"));
    }
    let not_found = || error(StatusCode::BAD_REQUEST, "InvalidIdInRequest", "Credentials not found");
    let caller = Caller::admit(listener, listener.resolve_path_id(id))?.ok_or_else(not_found)?;
    let state = &caller.view.state;
    let roles = &listener.endpoint.roles;
    let role = state.task.overrides.task_role(&state.definition.spec);
    if role.is_empty() {
        return Err(not_found());
    }
    let given = match static_credentials(roles, role, listener.endpoint.pool.includes(&state.task)) {
        Some(configured) => GetRoleCredentialsResponse {
            role_arn: role.to_owned(),
            access_key_id: configured.access_key_id.clone(),
            secret_access_key: configured.secret_access_key.clone(),
            session_token: configured.session_token.clone(),
            expires_at_ms: wall_ms() + STATIC_LIFETIME_MS,
        },
        None => temporary(&caller).await.map_err(|reason| {
            let message = format!("Credentials uninitialized for ID: {reason}");
            error(StatusCode::SERVICE_UNAVAILABLE, "CredentialsUninitialized", &message)
        })?,
    };
    Ok(Json(Document {
        role_arn: given.role_arn,
        access_key_id: given.access_key_id,
        secret_access_key: given.secret_access_key,
        token: given.session_token,
        expiration: format_rfc3339(Timestamp(given.expires_at_ms)),
    })
    .into_response())
}

/// Returns the task's temporary credentials. Cached ones are used while they have enough time left, or if
/// renewal fails.
async fn temporary(caller: &Caller) -> Result<GetRoleCredentialsResponse, FetchError> {
    let endpoint = &caller.listener.endpoint;
    let task = caller.view.id;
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
    let request = GetRoleCredentialsRequest { instance: caller.instance(), task: caller.view.id.to_string() };
    let mut client = TaskServiceClient::new(master.session);
    let result = tokio::time::timeout(CALL_TIMEOUT, client.get_role_credentials(request)).await;
    let response = result.map_err(|_| FetchError::Timeout)?;
    Ok(response?.into_inner())
}
