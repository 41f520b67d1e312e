//! The built-in registry for Kubernetes nodes, whose VPC may have no route to a master.
//!
//! The kubelet obtains a login of the node role as from a credential provider. The container runtime then pulls
//! through a relay that adds no credentials, so the registry authorizes every request.

use super::state::{ActiveListener, view};
use crate::builtin_registry::relay::{Upstream, forward};
use crate::task_client::TaskClient;
use axum::Json;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use barque_model::TaskId;
use barque_model::managed;
use serde_json::json;
use std::sync::Arc;

const PREFIX: &str = "/barque/registry";
/// How long the kubelet reuses a login, which is valid for one hour.
const LOGIN_CACHE_DURATION: &str = "10m";

/// Serves a request whose path continues with `segments` after `/barque/registry`.
pub(super) async fn serve(listener: &ActiveListener, segments: &[&str], request: Request) -> Response {
    let Some(task) = node_task(listener) else {
        return (StatusCode::FORBIDDEN, "this task is not a Kubernetes node\n").into_response();
    };
    let (parts, _) = request.into_parts();
    let path = parts.uri.path().strip_prefix(PREFIX).and_then(|path| path.parse().ok());
    match (&parts.method, segments, path) {
        (&Method::GET, ["login"], _) => login(listener, task).await,
        (&(Method::GET | Method::HEAD), ["v2", ..], Some(path)) => {
            let upstream = State(Upstream(listener.endpoint.master.clone()));
            forward(upstream, parts.method, path, parts.headers).await
        }
        _ => StatusCode::NOT_FOUND.into_response(),
    }
}

/// Returns the task of the listener, if it is a Kubernetes node.
pub(super) fn node_task(listener: &ActiveListener) -> Option<TaskId> {
    let view = view(&listener.endpoint.views, &listener.default_caller()?.task)?;
    let definition = &view.state.definition;
    let is_node =
        managed::is_managed_definition(definition) && definition.spec.containers.iter().any(managed::is_node);
    is_node.then_some(view.id)
}

/// Returns the kubelet's `CredentialProviderResponse`.
async fn login(listener: &ActiveListener, task: TaskId) -> Response {
    let endpoint = &listener.endpoint;
    if let Err(rejection) = listener.rate_limiter.admit(None, endpoint.rate) {
        return rejection;
    }
    let masters = TaskClient { connections: endpoint.master.clone(), session: Arc::clone(&endpoint.session) };
    let login = match masters.pod_registry_login(task).await {
        Ok(login) => json!({ "username": login.user, "password": login.password }),
        Err(error) => {
            tracing::warn!(%task, %error, "failed to get a registry login for a Kubernetes node");
            return (StatusCode::FORBIDDEN, format!("{error}\n")).into_response();
        }
    };
    let auth: serde_json::Map<_, _> =
        masters.registry_hosts().into_iter().map(|host| (host, login.clone())).collect();
    Json(json!({
        "apiVersion": "credentialprovider.kubelet.k8s.io/v1",
        "kind": "CredentialProviderResponse",
        "cacheKeyType": "Registry",
        "cacheDuration": LOGIN_CACHE_DURATION,
        "auth": auth,
    }))
    .into_response()
}
