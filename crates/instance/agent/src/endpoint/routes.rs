//! Routes of the task metadata endpoint.

use super::document::{Container, Task, Writer};
use super::state::OpenDoor;
use super::visitor::{ByRuntimeId, Visitor};
use super::{credentials, protection, relay, stats};
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use barque_model::LaunchType;
use barque_runtime::Disk;
use std::sync::Arc;

pub(super) fn router(door: Arc<OpenDoor>) -> Router {
    let container = || get(container_document);
    let task = || get(task_document);
    Router::new()
        .route("/v4/{id}", container())
        .route("/v3/{id}", container())
        .route("/v4/{id}/task", task())
        .route("/v3/{id}/task", task())
        .route("/v2/metadata", task())
        .route("/v4/{id}/taskWithTags", get(task_with_tags))
        .route("/v3/{id}/taskWithTags", get(task_with_tags))
        .route("/v4/{id}/stats", get(stats::of_container))
        .route("/v3/{id}/stats", get(stats::of_container))
        .route("/v4/{id}/task/stats", get(stats::of_task))
        .route("/v3/{id}/task/stats", get(stats::of_task))
        .route("/v2/stats", get(stats::of_task))
        .route("/v2/metadata/{id}", get(named_container))
        .route("/v2/stats/{id}", get(stats::of_named_container))
        .route("/v2/credentials/{id}", get(credentials::of_task))
        .route("/api/{id}/task-protection/v1/state", get(protection::get).put(protection::put))
        .fallback(relay::call)
        .with_state(door)
}

pub(super) async fn container_document(visitor: Visitor) -> Result<Json<Container>, StatusCode> {
    Writer::new(&visitor).container(&visitor.container.name).map(Json).ok_or(StatusCode::NOT_FOUND)
}

/// Version 2 names containers by the runtime's ids.
pub(super) async fn named_container(visitor: ByRuntimeId) -> Result<Json<Container>, StatusCode> {
    container_document(visitor.0).await
}

pub(super) async fn task_document(visitor: Visitor) -> Json<Task> {
    let disk = own_disk(&visitor).await;
    Json(Writer::new(&visitor).task(false, disk.as_ref()))
}

pub(super) async fn task_with_tags(visitor: Visitor) -> Json<Task> {
    let disk = own_disk(&visitor).await;
    Json(Writer::new(&visitor).task(true, disk.as_ref()))
}

/// The disk that the containers of a task fill, if the task has its machine for itself.
pub(super) async fn own_disk(visitor: &Visitor) -> Option<Disk> {
    if visitor.view.memory.task.launch_type != LaunchType::Fargate {
        return None;
    }
    visitor.door.endpoint.runtime.disks().await.ok()?.into_iter().next()
}
