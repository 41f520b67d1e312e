//! The authentication and authorization webhooks of Kubernetes API servers.
//!
//! Only reviews that concern an IAM principal are forwarded to a master. All others get no opinion at once, so
//! Kubernetes' own users are not delayed while the masters are down.

use super::caller::Caller;
use super::state::{ActiveListener, view};
use crate::config::RequestRate;
use axum::Json;
use axum::body::{Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use barque_model::managed::{is_managed_definition, is_node};
use barque_model::webhook::{PRINCIPAL_ID_KEY, TOKEN_PREFIX};
use barque_proto::agent::v1::ReviewAccessRequest;
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_runtime::ContainerId;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tonic::{Code, Status};

/// Timeout for a review, including retries. It is long enough to cover a leader election.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum size of a review.
const BODY_BYTES_MAX: usize = 64 << 10;
/// Each webhook has its own limit, so a flood of invalid tokens blocks token reviews but not access reviews.
const RATE: RequestRate = RequestRate { steady: 200, burst: 400 };

/// Serves the webhook `name`, which is `tokenreview` or `subjectaccessreview`. The master decides whether the task
/// is an API server.
pub(super) async fn handle(
    listener: &Arc<ActiveListener>,
    name: &str,
    request: Request,
) -> Result<Response, Response> {
    let caller = listener.default_caller().and_then(|container| {
        let view = view(&listener.endpoint.views, &container.task)?;
        let definition = &view.state.definition;
        // Pods share the listener of their node.
        let may_review = is_managed_definition(definition) && !definition.spec.containers.iter().any(is_node);
        may_review.then(|| Caller { listener: Arc::clone(listener), container, view })
    });
    let caller = caller.ok_or_else(|| StatusCode::NOT_FOUND.into_response())?;
    if request.method() != Method::POST {
        return Err(StatusCode::METHOD_NOT_ALLOWED.into_response());
    }
    let body = to_bytes(request.into_body(), BODY_BYTES_MAX).await;
    let body = body.map_err(|_| StatusCode::PAYLOAD_TOO_LARGE.into_response())?;
    let review = serde_json::from_slice(&body).map_err(|_| StatusCode::BAD_REQUEST.into_response())?;
    if let Some(response) = no_opinion(&review) {
        return Ok(Json(response).into_response());
    }
    let limit = ContainerId { task: caller.container.task.clone(), name: format!("/{name}") };
    listener.rate_limiter.admit(Some(&limit), RATE)?;
    ask_master(&caller, body).await
}

/// Returns a master's response to a review.
pub(super) async fn ask_master(caller: &Caller, review: Bytes) -> Result<Response, Response> {
    let result = tokio::time::timeout(REVIEW_TIMEOUT, forward(caller, review)).await;
    let result = result.unwrap_or_else(|_| Err(Status::unavailable("no Barque master responded")));
    let body = result.map_err(|error| {
        let is_refused = matches!(error.code(), Code::PermissionDenied | Code::InvalidArgument);
        let status = if is_refused { StatusCode::FORBIDDEN } else { StatusCode::SERVICE_UNAVAILABLE };
        (status, error.message().to_owned()).into_response()
    })?;
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

/// Returns the response to a review that concerns no IAM principal.
fn no_opinion(review: &Value) -> Option<Value> {
    let kind = &review["kind"];
    let spec = &review["spec"];
    let (is_iam, status) = if kind == "TokenReview" {
        let is_iam = spec["token"].as_str().is_some_and(|token| token.starts_with(TOKEN_PREFIX));
        (is_iam, json!({ "authenticated": false }))
    } else {
        let mut keys = spec["extra"].as_object().into_iter().flat_map(serde_json::Map::keys);
        (keys.any(|key| key.eq_ignore_ascii_case(PRINCIPAL_ID_KEY)), json!({ "allowed": false }))
    };
    (!is_iam).then(|| json!({ "apiVersion": review["apiVersion"], "kind": kind, "status": status }))
}

/// Sends the review to the master that holds the session, and retries while none is available.
async fn forward(caller: &Caller, review: Bytes) -> Result<Bytes, Status> {
    let request =
        ReviewAccessRequest { instance: caller.instance(), task: caller.view.id.to_string(), review };
    loop {
        let master = caller.listener.endpoint.master.borrow().clone();
        if let Some(master) = master {
            match TaskServiceClient::new(master.session).review_access(request.clone()).await {
                Err(error) if matches!(error.code(), Code::Unavailable | Code::Unknown) => {}
                result => return result.map(|response| response.into_inner().review),
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reviews_of_iam_principals_need_a_master() {
        let status = |kind: &str, spec: Value| {
            no_opinion(&json!({ "kind": kind, "spec": spec })).map(|response| response["status"].clone())
        };
        assert_eq!(status("TokenReview", json!({ "token": "k8s-aws-v1.aHR0" })), None);
        assert_eq!(status("TokenReview", json!({ "token": "eyJ" })), Some(json!({ "authenticated": false })));
        assert_eq!(status("SubjectAccessReview", json!({ "extra": { "principalid": ["AIDA"] } })), None);
        let node = json!({ "user": "system:node:a", "extra": { "other": [] } });
        assert_eq!(status("SubjectAccessReview", node), Some(json!({ "allowed": false })));
    }
}
