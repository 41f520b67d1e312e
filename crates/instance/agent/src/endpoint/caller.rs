//! Identifies and rate limits the container that sent a request to a metadata listener.

use crate::endpoint::state::{ActiveListener, view};
use crate::engine::TaskView;
use axum::RequestPartsExt;
use axum::extract::{FromRequestParts, Path};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use barque_runtime::ContainerId;
use std::sync::Arc;

/// The container that sent a request, with the current view of its task.
pub(super) struct Caller {
    pub(super) listener: Arc<ActiveListener>,
    pub(super) container: ContainerId,
    pub(super) view: Arc<TaskView>,
}

impl FromRequestParts<Arc<ActiveListener>> for Caller {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, listener: &Arc<ActiveListener>) -> Result<Self, Response> {
        let path = parts.extract::<Option<Path<String>>>().await.map_err(IntoResponse::into_response)?;
        Self::admit(
            listener,
            path.map_or_else(|| listener.default_caller(), |Path(id)| listener.resolve_path_id(&id)),
        )
    }
}

impl Caller {
    fn admit(listener: &Arc<ActiveListener>, container: Option<ContainerId>) -> Result<Self, Response> {
        let container =
            container.ok_or_else(|| not_found("no container with this ID uses this endpoint\n"))?;
        listener.rate_limiter.admit(Some(&container), listener.endpoint.rate)?;
        let view = view(&listener.endpoint.views, &container.task)
            .ok_or_else(|| not_found("the task is not yet known to the agent\n"))?;
        Ok(Self { listener: Arc::clone(listener), container, view })
    }
}

/// A request that selects a container of the caller's task by runtime ID. The inner `container` is the
/// selected one, which may be the caller itself.
pub(super) struct ByRuntimeId(pub(super) Caller);

impl FromRequestParts<Arc<ActiveListener>> for ByRuntimeId {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, listener: &Arc<ActiveListener>) -> Result<Self, Response> {
        let Path(id) = parts.extract::<Path<String>>().await.map_err(IntoResponse::into_response)?;
        let mut caller = Caller::admit(listener, listener.default_caller())?;
        let mut containers = caller.view.containers.iter();
        let selected = containers.find(|container| !id.is_empty() && container.runtime_id == id);
        caller.container.name =
            selected.ok_or_else(|| not_found("the task has no container with this ID\n"))?.name.clone();
        Ok(Self(caller))
    }
}

fn not_found(message: &'static str) -> Response {
    (StatusCode::NOT_FOUND, message).into_response()
}
