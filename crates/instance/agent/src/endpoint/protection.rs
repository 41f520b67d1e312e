//! Lets a task protect itself from scale-in and deployments through
//! `${ECS_AGENT_URI}/task-protection/v1/state`.

use super::caller::Caller;
use crate::naming::{format_rfc3339, scope};
use axum::Json;
use axum::body::Bytes;
use axum::http::StatusCode;
use barque_model::{Timestamp, limits};
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{DesiredProtection, ProtectTaskRequest, ProtectTaskResponse};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tonic::Code;

/// Timeout for a call to the masters. It is long enough to cover a leader election.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Maps gRPC status codes from the masters to ECS errors.
const ERROR_CODES: [(Code, StatusCode, &str); 3] = [
    (Code::InvalidArgument, StatusCode::BAD_REQUEST, "InvalidParameterException"),
    (Code::NotFound, StatusCode::NOT_FOUND, "ResourceNotFoundException"),
    (Code::PermissionDenied, StatusCode::FORBIDDEN, "AccessDeniedException"),
];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct UpdateRequest {
    protection_enabled: bool,
    expires_in_minutes: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ResponseBody {
    Protection(Protection),
    Failure(Failure),
    Error(Error),
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Protection {
    expiration_date: Option<String>,
    protection_enabled: bool,
    task_arn: String,
}

/// The task is not eligible for protection.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Failure {
    arn: String,
    detail: Option<String>,
    reason: String,
}

/// The request did not reach the masters or did not succeed.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Error {
    arn: String,
    code: &'static str,
    message: String,
}

type Reply = (StatusCode, Json<ResponseBody>);

pub(super) async fn get(caller: Caller) -> Reply {
    call_master(&caller, None).await
}

pub(super) async fn put(caller: Caller, body: Bytes) -> Reply {
    match serde_json::from_slice::<UpdateRequest>(&body) {
        Ok(UpdateRequest { protection_enabled, expires_in_minutes }) => {
            let minutes = expires_in_minutes.unwrap_or(limits::PROTECTION_MINUTES_DEFAULT);
            call_master(&caller, Some(DesiredProtection { minutes: protection_enabled.then_some(minutes) }))
                .await
        }
        Err(error) => {
            let invalid = (StatusCode::BAD_REQUEST, "InvalidParameterException");
            error_reply(&caller, invalid, format!("Failed to parse the request: {error}"))
        }
    }
}

async fn call_master(caller: &Caller, update: Option<DesiredProtection>) -> Reply {
    let endpoint = &caller.listener.endpoint;
    let timeout_error = (StatusCode::GATEWAY_TIMEOUT, "RequestCanceled");
    let Some(master) = endpoint.master.borrow().clone() else {
        return error_reply(caller, timeout_error, "The agent is not connected to a master.".to_owned());
    };
    let instance = endpoint.session.lock().identity.instance;
    let request = ProtectTaskRequest {
        instance: instance.map(|id| id.to_string()).unwrap_or_default(),
        task: caller.view.id.to_string(),
        desired: update,
    };
    let mut client = TaskServiceClient::new(master.session);
    match tokio::time::timeout(CALL_TIMEOUT, client.protect_task(request)).await {
        Ok(Ok(response)) => (StatusCode::OK, Json(response_body(caller, response.into_inner()))),
        Ok(Err(status)) => {
            let known = ERROR_CODES.into_iter().find(|(code, ..)| *code == status.code());
            let internal_error = (StatusCode::INTERNAL_SERVER_ERROR, "ServerException");
            let error_code = known.map_or(internal_error, |(_, status, error_code)| (status, error_code));
            error_reply(caller, error_code, status.message().to_owned())
        }
        Err(_) => error_reply(caller, timeout_error, "The masters did not respond in time.".to_owned()),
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

fn error_reply(caller: &Caller, (status, code): (StatusCode, &'static str), message: String) -> Reply {
    (status, Json(ResponseBody::Error(Error { arn: arn(caller), code, message })))
}

fn arn(caller: &Caller) -> String {
    let scope = scope(&caller.listener.endpoint.session.lock().identity);
    scope.task(&caller.view.cluster, caller.view.id)
}
