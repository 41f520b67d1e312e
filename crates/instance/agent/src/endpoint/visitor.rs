//! Who asks: what came through a door, and for which container.

use crate::endpoint::state::{OpenDoor, view};
use crate::engine::TaskView;
use axum::RequestPartsExt;
use axum::extract::{FromRequestParts, Path};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use barque_runtime::ContainerId;
use std::sync::Arc;

/// A container that asks something of its agent, with its task as it is now.
pub(super) struct Visitor {
    pub(super) door: Arc<OpenDoor>,
    pub(super) container: ContainerId,
    pub(super) view: Arc<TaskView>,
}

impl FromRequestParts<Arc<OpenDoor>> for Visitor {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, door: &Arc<OpenDoor>) -> Result<Self, Response> {
        let path = parts.extract::<Option<Path<String>>>().await.map_err(IntoResponse::into_response)?;
        Self::admit(door, path.map_or_else(|| door.unnamed(), |Path(id)| door.named(&id)))
    }
}

impl Visitor {
    fn admit(door: &Arc<OpenDoor>, container: Option<ContainerId>) -> Result<Self, Response> {
        let container = container.ok_or_else(|| missing("no container of this id asks here\n"))?;
        door.rates.admit(Some(&container), door.endpoint.rate)?;
        let view = view(&door.endpoint.views, &container.task)
            .ok_or_else(|| missing("the agent does not know the task yet\n"))?;
        Ok(Self { door: Arc::clone(door), container, view })
    }
}

/// A container that asks for one of its task, which may be itself, by the id that the runtime has given to that. The visitor's
/// `container` is the one that is asked for.
pub(super) struct ByRuntimeId(pub(super) Visitor);

impl FromRequestParts<Arc<OpenDoor>> for ByRuntimeId {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, door: &Arc<OpenDoor>) -> Result<Self, Response> {
        let Path(id) = parts.extract::<Path<String>>().await.map_err(IntoResponse::into_response)?;
        let mut visitor = Visitor::admit(door, door.unnamed())?;
        let mut containers = visitor.view.containers.iter();
        let meant = containers.find(|container| !id.is_empty() && container.runtime_id == id);
        visitor.container.name =
            meant.ok_or_else(|| missing("the task has no container of this id\n"))?.name.clone();
        Ok(Self(visitor))
    }
}

fn missing(why: &'static str) -> Response {
    (StatusCode::NOT_FOUND, why).into_response()
}
