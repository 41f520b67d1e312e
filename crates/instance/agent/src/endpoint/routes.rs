//! Routes of the task metadata endpoint. The paths, status codes and error messages are those of Amazon's
//! agent, including its inconsistencies between versions, because clients depend on them.

use super::caller::Caller;
use super::document::{DocumentBuilder, Version};
use super::state::ActiveListener;
use super::{credentials, fault, pods, protection, relay, runtime_api, stats, tags, webhook};
use crate::engine::container_id;
use axum::extract::{Query, Request, State};
use axum::http::{StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use barque_model::LaunchType;
use barque_runtime::{Disk, METADATA_ADDR};
use serde_json::json;
use std::sync::Arc;

/// What a metadata request selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Resource<'a> {
    Container,
    Task,
    TaskWithTags,
    ContainerStats,
    TaskStats,
    /// The names of the associated devices of one type.
    Associations,
    /// An associated device, by type and name.
    Association(&'a str, &'a str),
}

pub(super) fn router(listener: Arc<ActiveListener>) -> Router {
    Router::new().fallback(dispatch).layer(middleware::from_fn(redirect_to_clean_path)).with_state(listener)
}

/// Redirects a path that has empty, `.` or `..` segments, as the Go HTTP servers of Amazon's agent do.
pub(crate) async fn redirect_to_clean_path(request: Request, next: Next) -> Response {
    let path = clean_path(request.uri().path());
    if path == request.uri().path() {
        return next.run(request).await;
    }
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    (StatusCode::MOVED_PERMANENTLY, [(header::LOCATION, format!("{path}{query}"))]).into_response()
}

fn clean_path(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            name => segments.push(name),
        }
    }
    let trailing_slash = if path.ends_with('/') && !segments.is_empty() { "/" } else { "" };
    format!("/{}{trailing_slash}", segments.join("/"))
}

/// Returns the first value of a query parameter.
pub(crate) fn query_value(uri: &Uri, name: &str) -> Option<String> {
    let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri).ok()?;
    pairs.into_iter().find_map(|(key, value)| (key == name).then_some(value))
}

async fn dispatch(State(listener): State<Arc<ActiveListener>>, request: Request) -> Response {
    if pods::is_sender(&request) {
        return pods::serve(&listener, request).await.into_response();
    }

    let uri = request.uri().clone();
    let segments: Vec<&str> = uri.path().split('/').skip(1).collect();
    let listener = &listener;
    let response = match segments.as_slice() {
        ["v1", "credentials"] => {
            credentials::get(listener, 1, &query_value(&uri, "id").unwrap_or_default()).await
        }
        ["v2", "credentials", id @ ..] if !id.is_empty() => {
            credentials::get(listener, 2, &id.join("/")).await
        }
        ["v2", "metadata"] | ["v2", "metadata", ""] => version_2(listener, Resource::Task, None).await,
        ["v2", "metadataWithTags"] | ["v2", "metadataWithTags", ""] => {
            version_2(listener, Resource::TaskWithTags, None).await
        }
        ["v2", "stats"] | ["v2", "stats", ""] => version_2(listener, Resource::TaskStats, None).await,
        ["v2", "metadata", id @ ..] => version_2(listener, Resource::Container, Some(id.join("/"))).await,
        ["v2", "stats", id @ ..] => version_2(listener, Resource::ContainerStats, Some(id.join("/"))).await,
        ["2018-06-01", "runtime", rest @ ..] => Ok(runtime_api::serve(listener, rest, request).await),
        ["barque", "registry", rest @ ..] => Ok(super::node_registry::serve(listener, rest, request).await),
        ["eks", "v1", name @ ("tokenreview" | "subjectaccessreview")] => {
            webhook::handle(listener, name, request).await
        }
        ["api", id, "task-protection", "v1", "state"] => protection::handle(listener, id, request).await,
        ["api", id, "fault", "v1", kind, verb] => fault::handle(listener, id, kind, verb, request).await,
        [version @ ("v3" | "v4"), id, rest @ ..] => {
            let version = if *version == "v3" { Version::V3 } else { Version::V4 };
            match resource(rest) {
                Some(resource) => by_path_id(listener, version, id, resource).await,
                None => Ok(relay::call(listener, request).await),
            }
        }
        _ => Ok(relay::call(listener, request).await),
    };
    response.into_response()
}

/// Parses the part of a version 3 or 4 path that follows the ID.
fn resource<'a>(segments: &[&'a str]) -> Option<Resource<'a>> {
    Some(match *segments {
        [] => Resource::Container,
        ["task"] => Resource::Task,
        ["taskWithTags"] => Resource::TaskWithTags,
        ["stats"] => Resource::ContainerStats,
        ["task", "stats"] => Resource::TaskStats,
        ["associations", _] => Resource::Associations,
        ["associations", kind, name, ..] => Resource::Association(kind, name),
        _ => return None,
    })
}

/// Serves version 2, which identifies the task by the listener and selects a container by runtime ID.
async fn version_2(
    listener: &Arc<ActiveListener>,
    resource: Resource<'_>,
    runtime_id: Option<String>,
) -> Result<Response, Response> {
    let Some(caller) = Caller::admit(listener, listener.default_caller())? else {
        // The host listener is bound to this address on loopback, so it is also the caller's source address.
        let cause = format!("unable to associate '{}' with task", METADATA_ADDR.ip());
        return Err(error(StatusCode::BAD_REQUEST, format!("Unable to get task arn from request: {cause}")));
    };
    let mut caller = caller.started().await;
    if let Some(id) = runtime_id {
        let Some(selected) = caller.view.containers.iter().find(|container| container.runtime_id == id)
        else {
            return Err(unavailable(Version::V2, resource, &id));
        };
        caller.container.name.clone_from(&selected.name);
    }
    serve(&caller, Version::V2, resource).await
}

async fn by_path_id(
    listener: &Arc<ActiveListener>,
    version: Version,
    id: &str,
    resource: Resource<'_>,
) -> Result<Response, Response> {
    let caller = Caller::admit(listener, listener.resolve_path_id(id))?;
    let caller = caller.ok_or_else(|| unknown_id(version, resource, id))?;
    serve(&caller.started().await, version, resource).await
}

async fn serve(caller: &Caller, version: Version, resource: Resource<'_>) -> Result<Response, Response> {
    let documents = DocumentBuilder::new(caller, version);
    let name = &caller.container.name;
    let failed = || {
        let runtime_id = caller.listener.endpoint.views.runtime_id(caller.view.id, name);
        unavailable(version, resource, &runtime_id.unwrap_or_default())
    };
    Ok(match resource {
        Resource::Container => Json(documents.container(name).ok_or_else(failed)?).into_response(),
        Resource::Task | Resource::TaskWithTags => {
            let tags = if resource == Resource::Task { None } else { Some(tags::fetch(caller).await) };
            Json(documents.task(tags, ephemeral_storage(caller).await.as_ref())).into_response()
        }
        Resource::ContainerStats => {
            Json(stats::of_container(caller, version, name).await.ok_or_else(failed)?).into_response()
        }
        Resource::TaskStats => Json(stats::of_task(caller, version).await).into_response(),
        // ECS associates only Elastic Inference accelerators, which no Barque task can have.
        Resource::Associations => Json(json!({ "Associations": [] })).into_response(),
        Resource::Association(kind, name) => error(
            StatusCode::BAD_REQUEST,
            format!(
                "Unable to write container association response: unable to get association from association \
                 type {kind} and association name {name}"
            ),
        ),
    })
}

/// Returns the size and the use of a `FARGATE` task's ephemeral storage.
async fn ephemeral_storage(caller: &Caller) -> Option<Disk> {
    let state = &caller.view.state;
    if state.task.launch_type != LaunchType::Fargate {
        return None;
    }

    let runtime = &caller.listener.endpoint.runtime;
    let containers = state.definition.spec.containers.iter();
    let containers: Vec<_> =
        containers.map(|container| container_id(state.task.id, &container.name)).collect();
    let written_bytes = runtime.written_bytes(&containers).await.ok()?;

    let total_bytes = u64::from(state.task.ephemeral_storage_gib(&state.definition.spec)?) << 30;
    let host = runtime.disks().await.ok()?.into_iter().next()?;
    Some(Disk { total_bytes, free_bytes: total_bytes.saturating_sub(written_bytes), ..host })
}

/// Returns the error for a path ID that identifies no container on this listener.
fn unknown_id(version: Version, resource: Resource<'_>, id: &str) -> Response {
    let (prefix, metadata_status, stats_status) = match version {
        Version::V4 => ("V4", StatusCode::NOT_FOUND, StatusCode::NOT_FOUND),
        Version::V2 | Version::V3 => ("V3", StatusCode::INTERNAL_SERVER_ERROR, StatusCode::BAD_REQUEST),
    };
    let task = ("task arn", "task Arn");
    let (status, handler, (subject, key)) = match resource {
        Resource::Container => (metadata_status, "container metadata", ("container ID", "docker ID")),
        Resource::Task | Resource::TaskWithTags => (metadata_status, "task metadata", task),
        Resource::ContainerStats => (stats_status, "container stats", task),
        Resource::TaskStats => (stats_status, "task stats", task),
        Resource::Associations => {
            (StatusCode::BAD_REQUEST, "container associations", ("container id", "docker ID"))
        }
        Resource::Association(..) => (StatusCode::BAD_REQUEST, "container associations", task),
    };
    let cause = format!("unable to get {key} from v3 endpoint ID: {id}");
    error(status, format!("{prefix} {handler} handler: unable to get {subject} from request: {cause}"))
}

/// Returns the error for a container that has no metadata or no stats.
fn unavailable(version: Version, resource: Resource<'_>, runtime_id: &str) -> Response {
    let status =
        if version == Version::V4 { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::BAD_REQUEST };
    if resource == Resource::ContainerStats {
        return error(status, format!("Unable to get container stats for: {runtime_id}"));
    }
    error(status, format!("Unable to generate metadata for container '{runtime_id}'"))
}

/// Returns an error whose body is a JSON string.
fn error(status: StatusCode, message: String) -> Response {
    (status, Json(message)).into_response()
}
