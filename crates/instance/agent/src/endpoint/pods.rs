//! The endpoint of the pods on a Kubernetes node: the credentials of Pod Identity, and the AWS API.
//!
//! Pods share the listener of their node, which relays their connections from [`POD_ENDPOINT`]. They reach no other
//! route, because those act as the node.

use super::caller::Caller;
use super::node_registry::node_task;
use super::state::{ActiveListener, view};
use super::{relay, webhook};
use crate::config::RequestRate;
use axum::extract::{ConnectInfo, Request};
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use barque_model::webhook::{POD_ENDPOINT, POD_IDENTITY_KIND};
use barque_runtime::ContainerId;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;

/// The pods have one limit for credentials and one for the API, so they exhaust neither the node's nor the other.
const RATE: RequestRate = RequestRate { steady: 200, burst: 400 };

/// Returns whether a pod has sent the request.
pub(super) fn is_sender(request: &Request) -> bool {
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
    peer.is_some_and(|ConnectInfo(peer)| peer.ip() == POD_ENDPOINT)
}

pub(super) async fn serve(listener: &Arc<ActiveListener>, request: Request) -> Result<Response, Response> {
    let not_found = || StatusCode::NOT_FOUND.into_response();
    let container = node_task(listener).and_then(|_| listener.default_caller()).ok_or_else(not_found)?;

    let wants_credentials = request.uri().path() == "/v1/credentials";
    let limit = ContainerId { task: container.task.clone(), name: format!("/pods/{wants_credentials}") };
    listener.rate_limiter.admit(Some(&limit), RATE)?;

    let authorization = request.headers().get(header::AUTHORIZATION);
    if wants_credentials {
        let token = authorization.and_then(|value| value.to_str().ok());
        let token =
            token.ok_or_else(|| (StatusCode::BAD_REQUEST, "the request has no token\n").into_response())?;
        let review = json!({"kind": POD_IDENTITY_KIND, "spec": {"token": token}});

        let view = view(&listener.endpoint.views, &container.task).ok_or_else(not_found)?;
        let caller = Caller { listener: Arc::clone(listener), container, view };
        return webhook::ask_master(&caller, review.to_string().into()).await;
    }

    // `AssumeRoleWithWebIdentity` has no signature. A master refuses such a request for any operation that needs one.
    let is_aws = authorization.is_some() || request.method() == Method::POST && request.uri().path() == "/";
    let content_type = request.headers().get(header::CONTENT_TYPE);
    if !is_aws || content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        return Err(not_found());
    }
    Ok(relay::send(listener, request).await)
}
