//! Routes of the task metadata endpoint.

use super::caller::{ByRuntimeId, Caller};
use super::document::{Container, DocumentBuilder, Task};
use super::state::ActiveListener;
use super::{credentials, protection, relay, stats};
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use barque_model::LaunchType;
use barque_runtime::Disk;
use std::sync::Arc;

pub(super) fn router(listener: Arc<ActiveListener>) -> Router {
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
        .route("/v4/{id}/stats", get(stats::container_stats))
        .route("/v3/{id}/stats", get(stats::container_stats))
        .route("/v4/{id}/task/stats", get(stats::task_stats))
        .route("/v3/{id}/task/stats", get(stats::task_stats))
        .route("/v2/stats", get(stats::task_stats))
        .route("/v2/metadata/{id}", get(named_container))
        .route("/v2/stats/{id}", get(stats::named_container_stats))
        .route("/v2/credentials/{id}", get(credentials::task_credentials))
        .route("/api/{id}/task-protection/v1/state", get(protection::get).put(protection::put))
        .fallback(relay::call)
        .with_state(listener)
}

pub(super) async fn container_document(caller: Caller) -> Result<Json<Container>, StatusCode> {
    DocumentBuilder::new(&caller).container(&caller.container.name).map(Json).ok_or(StatusCode::NOT_FOUND)
}

/// Serves container metadata for version 2, which identifies containers by runtime ID.
pub(super) async fn named_container(caller: ByRuntimeId) -> Result<Json<Container>, StatusCode> {
    container_document(caller.0).await
}

pub(super) async fn task_document(caller: Caller) -> Json<Task> {
    let disk = dedicated_disk(&caller).await;
    Json(DocumentBuilder::new(&caller).task(false, disk.as_ref()))
}

pub(super) async fn task_with_tags(caller: Caller) -> Json<Task> {
    let disk = dedicated_disk(&caller).await;
    Json(DocumentBuilder::new(&caller).task(true, disk.as_ref()))
}

/// Returns the disk that the task's containers write to, if the task has a dedicated host.
pub(super) async fn dedicated_disk(caller: &Caller) -> Option<Disk> {
    if caller.view.state.task.launch_type != LaunchType::Fargate {
        return None;
    }
    caller.listener.endpoint.runtime.disks().await.ok()?.into_iter().next()
}
