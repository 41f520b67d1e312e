//! Lets a task protect itself from scale-in and deployments through
//! `${ECS_AGENT_URI}/task-protection/v1/state`.

use super::caller::Caller;
use super::state::ActiveListener;
use crate::naming::{format_rfc3339, scope};
use axum::Json;
use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use barque_model::{Timestamp, limits};
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{DesiredProtection, ProtectTaskRequest, ProtectTaskResponse};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

/// Timeout for a call to the masters. It is long enough to cover a leader election.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of a request body.
const BODY_BYTES_MAX: usize = 64 << 10;

/// Maps gRPC status codes from the masters to ECS errors.
const ERROR_CODES: [(Code, StatusCode, &str); 3] = [
    (Code::InvalidArgument, StatusCode::BAD_REQUEST, "InvalidParameterException"),
    (Code::NotFound, StatusCode::NOT_FOUND, "ResourceNotFoundException"),
    (Code::PermissionDenied, StatusCode::FORBIDDEN, "AccessDeniedException"),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UpdateRequest {
    #[serde(rename = "protectionenabled")]
    protection_enabled: Option<bool>,
    #[serde(rename = "expiresinminutes")]
    expires_in_minutes: Option<i64>,
}

impl UpdateRequest {
    /// Reads a request body. Amazon's agent ignores the case of member names.
    async fn read(request: Request) -> Option<Self> {
        let body = to_bytes(request.into_body(), BODY_BYTES_MAX).await.ok()?;
        let members: Map<String, Value> = serde_json::from_slice(&body).ok()?;
        let members = members.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value));
        serde_json::from_value(Value::Object(members.collect())).ok()
    }
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum ResponseBody {
    Protection(Protection),
    Failure(Failure),
    Error(Error),
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Protection {
    expiration_date: Option<String>,
    protection_enabled: bool,
    task_arn: String,
}

/// The task is not eligible for protection.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failure {
    arn: String,
    detail: Option<String>,
    reason: String,
}

/// The request did not reach the masters or did not succeed.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Error {
    #[serde(skip_serializing_if = "String::is_empty")]
    arn: String,
    code: &'static str,
    message: String,
}

type Reply = (StatusCode, Json<ResponseBody>);

/// Serves a request from the container with the path ID `id`.
pub(super) async fn handle(
    listener: &Arc<ActiveListener>,
    id: &str,
    request: Request,
) -> Result<Response, Response> {
    let invalid = (StatusCode::BAD_REQUEST, "InvalidParameterException");
    let reject = |arn, code, message: &str| error_reply(arn, code, message).into_response();
    let caller = Caller::admit(listener, listener.resolve_path_id(id))?;
    let update = if request.method() == Method::PUT {
        let undecodable = || reject(String::new(), invalid, "UpdateTaskProtection: failed to decode request");
        Some(UpdateRequest::read(request).await.ok_or_else(undecodable)?)
    } else if request.method() == Method::GET {
        None
    } else {
        return Err(StatusCode::METHOD_NOT_ALLOWED.into_response());
    };
    let not_found = (StatusCode::NOT_FOUND, "ResourceNotFoundException");
    let caller =
        caller.ok_or_else(|| reject(String::new(), not_found, "Failed to find a task for the request"))?;
    let desired = match update {
        None => None,
        Some(UpdateRequest { protection_enabled: None, .. }) => {
            let message = "Invalid request: does not contain 'ProtectionEnabled' field";
            return Err(reject(arn(&caller), invalid, message));
        }
        Some(UpdateRequest { protection_enabled: Some(is_enabled), expires_in_minutes }) => {
            // The master rejects a duration that is out of range.
            let minutes = expires_in_minutes.map_or(limits::PROTECTION_MINUTES_DEFAULT, |minutes| {
                u32::try_from(minutes).unwrap_or(u32::MAX)
            });
            Some(DesiredProtection { minutes: is_enabled.then_some(minutes) })
        }
    };
    Ok(call_master(&caller, desired).await.into_response())
}

async fn call_master(caller: &Caller, update: Option<DesiredProtection>) -> Reply {
    let endpoint = &caller.listener.endpoint;
    let timed_out = || {
        let code = (StatusCode::GATEWAY_TIMEOUT, "RequestCanceled");
        error_reply(arn(caller), code, "Timed out calling ECS Task Protection API")
    };
    let Some(master) = endpoint.master.borrow().clone() else { return timed_out() };
    let request =
        ProtectTaskRequest { instance: caller.instance(), task: caller.view.id.to_string(), desired: update };
    let mut client = TaskServiceClient::new(master.session);
    match tokio::time::timeout(CALL_TIMEOUT, client.protect_task(request)).await {
        Ok(Ok(response)) => (StatusCode::OK, Json(response_body(caller, response.into_inner()))),
        Ok(Err(status)) => {
            let known = ERROR_CODES.into_iter().find(|(code, ..)| *code == status.code());
            let internal_error = (StatusCode::INTERNAL_SERVER_ERROR, "ServerException");
            let error_code = known.map_or(internal_error, |(_, status, error_code)| (status, error_code));
            error_reply(arn(caller), error_code, status.message())
        }
        Err(_) => timed_out(),
    }
}

fn response_body(caller: &Caller, response: ProtectTaskResponse) -> ResponseBody {
    let arn = arn(caller);
    if !response.failure_reason.is_empty() {
        let detail = Some(response.failure_detail).filter(|detail| !detail.is_empty());
        return ResponseBody::Failure(Failure { arn, detail, reason: response.failure_reason });
    }
    let until = Some(response.protected_until_ms).filter(|until| *until != 0);
    ResponseBody::Protection(Protection {
        expiration_date: until.and_then(|until| format_rfc3339(Timestamp(until))),
        protection_enabled: until.is_some(),
        task_arn: arn,
    })
}

fn error_reply(arn: String, (status, code): (StatusCode, &'static str), message: &str) -> Reply {
    (status, Json(ResponseBody::Error(Error { arn, code, message: message.to_owned() })))
}

fn arn(caller: &Caller) -> String {
    let scope = scope(&caller.listener.endpoint.session.lock().identity);
    scope.task(&caller.view.cluster, caller.view.id)
}
