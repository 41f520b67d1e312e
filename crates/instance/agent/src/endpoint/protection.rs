//! A task protects itself from scaling in and from deployments: `${ECS_AGENT_URI}/task-protection/v1/state`.

use super::visitor::Visitor;
use crate::naming::{civil, scope};
use axum::Json;
use axum::body::Bytes;
use axum::http::StatusCode;
use barque_model::{Timestamp, limits};
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{ProtectTaskRequest, ProtectTaskResponse, ProtectionWish};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tonic::Code;

/// How long the masters may take. An election fits in.
const CALL_TIME_MAX: Duration = Duration::from_secs(10);

/// What masters refuse, in the words of ECS.
const REFUSALS: [(Code, StatusCode, &str); 3] = [
    (Code::InvalidArgument, StatusCode::BAD_REQUEST, "InvalidParameterException"),
    (Code::NotFound, StatusCode::NOT_FOUND, "ResourceNotFoundException"),
    (Code::PermissionDenied, StatusCode::FORBIDDEN, "AccessDeniedException"),
];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Change {
    protection_enabled: bool,
    expires_in_minutes: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Answer {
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

/// The task is none that can be protected.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Failure {
    arn: String,
    detail: Option<String>,
    reason: String,
}

/// The masters were not asked, or did not answer.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Error {
    arn: String,
    code: &'static str,
    message: String,
}

type Reply = (StatusCode, Json<Answer>);

pub(super) async fn get(visitor: Visitor) -> Reply {
    ask(&visitor, None).await
}

pub(super) async fn put(visitor: Visitor, body: Bytes) -> Reply {
    match serde_json::from_slice::<Change>(&body) {
        Ok(Change { protection_enabled, expires_in_minutes }) => {
            let minutes = expires_in_minutes.unwrap_or(limits::PROTECTION_MINUTES_DEFAULT);
            ask(&visitor, Some(ProtectionWish { minutes: protection_enabled.then_some(minutes) })).await
        }
        Err(error) => {
            let invalid = (StatusCode::BAD_REQUEST, "InvalidParameterException");
            refusal(&visitor, invalid, format!("The request cannot be read: {error}"))
        }
    }
}

async fn ask(visitor: &Visitor, wish: Option<ProtectionWish>) -> Reply {
    let endpoint = &visitor.door.endpoint;
    let late = (StatusCode::GATEWAY_TIMEOUT, "RequestCanceled");
    let Some(master) = endpoint.master.borrow().clone() else {
        return refusal(visitor, late, "The agent hears no master.".to_owned());
    };
    let instance = endpoint.session.lock().identity.instance;
    let request = ProtectTaskRequest {
        instance: instance.map(|id| id.to_string()).unwrap_or_default(),
        task: visitor.view.id.to_string(),
        wish,
    };
    let mut client = TaskServiceClient::new(master.session);
    match tokio::time::timeout(CALL_TIME_MAX, client.protect_task(request)).await {
        Ok(Ok(answer)) => (StatusCode::OK, Json(answered(visitor, answer.into_inner()))),
        Ok(Err(status)) => {
            let known = REFUSALS.into_iter().find(|(code, ..)| *code == status.code());
            let broken = (StatusCode::INTERNAL_SERVER_ERROR, "ServerException");
            let word = known.map_or(broken, |(_, status, word)| (status, word));
            refusal(visitor, word, status.message().to_owned())
        }
        Err(_) => refusal(visitor, late, "The masters did not answer in time.".to_owned()),
    }
}

fn answered(visitor: &Visitor, answer: ProtectTaskResponse) -> Answer {
    let arn = arn(visitor);
    if !answer.failure_reason.is_empty() {
        let detail = Some(answer.failure_detail).filter(|detail| !detail.is_empty());
        return Answer::Failure(Failure { arn, detail, reason: answer.failure_reason });
    }
    let until = Some(answer.protected_until_ms).filter(|until| *until != 0);
    Answer::Protection(Protection {
        expiration_date: until.and_then(|until| civil(Timestamp(until))),
        protection_enabled: until.is_some(),
        task_arn: arn,
    })
}

fn refusal(visitor: &Visitor, (status, code): (StatusCode, &'static str), message: String) -> Reply {
    (status, Json(Answer::Error(Error { arn: arn(visitor), code, message })))
}

fn arn(visitor: &Visitor) -> String {
    let scope = scope(&visitor.door.endpoint.session.lock().identity);
    scope.task(&visitor.view.cluster, visitor.view.id)
}
