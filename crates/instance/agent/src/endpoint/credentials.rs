//! Credentials of a task's role: those that the agent's configuration names for it, else those that a master gives for a while.

use super::visitor::Visitor;
use crate::clock::wall_ms;
use crate::naming::civil;
use crate::role::of_role;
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

/// What is configured is told to hold for so long: clients ask again before, and so learn of another configuration.
const CONFIGURED_MS: u64 = 60 * 60 * 1000;
/// With less time left, others are asked for. Clients do that too, a quarter of an hour before the end at the earliest.
const RENEWED_BEFORE_MS: u64 = 30 * 60 * 1000;
/// How long a master may take. Clients of AWS wait for two seconds, and then ask again.
const CALL_TIME_MAX: Duration = Duration::from_secs(2);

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
pub(super) struct Refusal {
    code: &'static str,
    message: String,
    #[serde(rename = "HTTPErrorCode")]
    status: u16,
}

pub(super) async fn of_task(visitor: Visitor) -> Result<Json<Document>, (StatusCode, Json<Refusal>)> {
    let refusal = |status: StatusCode, code, message| {
        (status, Json(Refusal { code, message, status: status.as_u16() }))
    };
    let (memory, roles) = (&visitor.view.memory, &visitor.door.endpoint.roles);
    let role = memory.task.overrides.task_role(&memory.definition.spec);
    if role.is_empty() {
        let message = "The task has no role.".to_owned();
        return Err(refusal(StatusCode::BAD_REQUEST, "NoCredentialsAssociated", message));
    }
    let given = match of_role(roles, role) {
        Some(configured) => GetRoleCredentialsResponse {
            role_arn: role.to_owned(),
            access_key_id: configured.access_key_id.clone(),
            secret_access_key: configured.secret_access_key.clone(),
            session_token: configured.session_token.clone(),
            expires_at_ms: wall_ms() + CONFIGURED_MS,
        },
        None => given(&visitor).await.map_err(|why| {
            refusal(StatusCode::INTERNAL_SERVER_ERROR, "CredentialsUninitialized", why.to_string())
        })?,
    };
    Ok(Json(Document {
        role_arn: given.role_arn,
        access_key_id: given.access_key_id,
        secret_access_key: given.secret_access_key,
        token: given.session_token,
        expiration: civil(Timestamp(given.expires_at_ms)),
    }))
}

/// What a master gave for the task before, while enough of its time is left or no master gives anything else.
async fn given(visitor: &Visitor) -> Result<GetRoleCredentialsResponse, FetchError> {
    let (endpoint, task) = (&visitor.door.endpoint, visitor.view.id);
    let left_ms = |given: &GetRoleCredentialsResponse| given.expires_at_ms.saturating_sub(wall_ms());
    let before = endpoint.given.0.lock().get(&task).cloned().filter(|given| left_ms(given) > 0);
    if let Some(before) = &before
        && left_ms(before) > RENEWED_BEFORE_MS
    {
        return Ok(before.clone());
    }
    match ask(visitor).await {
        Ok(new) => {
            let mut all = endpoint.given.0.lock();
            all.retain(|_, given| left_ms(given) > 0);
            all.insert(task, new.clone());
            Ok(new)
        }
        Err(why) => before.ok_or(why),
    }
}

async fn ask(visitor: &Visitor) -> Result<GetRoleCredentialsResponse, FetchError> {
    let endpoint = &visitor.door.endpoint;
    let master = endpoint.master.borrow().clone().ok_or(FetchError::Disconnected)?;
    let instance = endpoint.session.lock().identity.instance;
    let request = GetRoleCredentialsRequest {
        instance: instance.map(|id| id.to_string()).unwrap_or_default(),
        task: visitor.view.id.to_string(),
    };
    let mut client = TaskServiceClient::new(master.session);
    let asked = tokio::time::timeout(CALL_TIME_MAX, client.get_role_credentials(request)).await;
    let answer = asked.map_err(|_| FetchError::Timeout)?;
    Ok(answer?.into_inner())
}
