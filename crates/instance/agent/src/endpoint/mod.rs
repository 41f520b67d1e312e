//! What a task is told by its agent, as on Amazon's instances: who it is, what it uses, and the credentials of its role.
//!
//! Each container has a door of its own (`barque_runtime::Door`), so the agent knows who asks without being told, and nobody
//! can ask for another: the path names the container only because Amazon's clients expect it to. In network mode `awsvpc`
//! the containers of a task share their network and so their door, and in mode `host` all containers have that of the machine:
//! there the path tells which of them asks, and nobody else knows it.
//!
//! | path | answer |
//! |---|---|
//! | `/v4/ID`, `/v3/ID` | the container |
//! | `/v4/ID/task`, `/v3/ID/task`, `/v2/metadata` | its task; `/v4/ID/taskWithTags`, `/v3/ID/taskWithTags` with tags |
//! | `/v4/ID/stats`, `/v3/ID/stats` | what it uses, in the shape of Docker |
//! | `/v4/ID/task/stats`, `/v3/ID/task/stats`, `/v2/stats` | the same for all containers of its task |
//! | `/v2/metadata/RUNTIME-ID`, `/v2/stats/RUNTIME-ID` | a container of its task, by the id that the runtime has given to that |
//! | `/v2/credentials/ID` | credentials of the task's role |
//! | `/api/ID/task-protection/v1/state` | whether its task is protected from scaling in; PUT changes that |
//! | any, signed as AWS's clients sign | what a master answers |
//!
//! Map: `directions` the variables by which a container finds all this, `doors` opens and closes, `visitor` tells who asks,
//! `path_id` what paths call him, `closed` asks without a network; `metadata_file` tells the same in a file, where that is wanted; the others answer.

mod closed;
mod credentials;
mod directions;
mod document;
mod doors;
mod metadata_file;
mod path_id;
mod protection;
mod relay;
mod stats;
mod visitor;

pub use closed::ClosedDoors;
pub use credentials::RoleCredentials;
pub(crate) use credentials::{Given, of_role};
pub(crate) use directions::Directions;
pub(crate) use doors::{OpenDoors, serve};
pub(crate) use metadata_file::MetadataFiles;
pub(crate) use relay::connect_for_calls;
pub use visitor::RequestRate;

use crate::engine::Views;
use crate::log_delivery::LogDeliveries;
use crate::names::Names;
use crate::session::{Connections, SessionView};
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use barque_model::{LaunchType, Tag};
use barque_runtime::{Disk, Runtime};
use document::{Container, Task, Writer};
pub(crate) use document::{Network, Volume, volumes};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::sync::watch;
use visitor::{ByRuntimeId, OpenDoor, Visitor};

/// What all doors share.
pub(crate) struct Endpoint {
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) views: Views,
    pub(crate) session: Arc<Mutex<SessionView>>,
    pub(crate) zone: String,
    /// Tags that the instance gets when it has none.
    pub(crate) tags: Vec<Tag>,
    /// Where other machines reach this one.
    pub(crate) address: Option<Ipv4Addr>,
    /// Credentials by role.
    pub(crate) roles: BTreeMap<String, RoleCredentials>,
    pub(crate) given: Given,
    /// How often each container may ask.
    pub(crate) rate: RequestRate,
    pub(crate) names: Arc<Names>,
    pub(crate) log_deliveries: Arc<LogDeliveries>,
    pub(crate) directions: Arc<Directions>,
    pub(crate) doors: OpenDoors,
    /// To the master that holds the session.
    pub(crate) master: watch::Receiver<Option<Connections>>,
}

fn router(door: Arc<OpenDoor>) -> Router {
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

async fn container_document(visitor: Visitor) -> Result<Json<Container>, StatusCode> {
    Writer::new(&visitor).container(&visitor.container.name).map(Json).ok_or(StatusCode::NOT_FOUND)
}

/// Version 2 names containers by the runtime's ids.
async fn named_container(visitor: ByRuntimeId) -> Result<Json<Container>, StatusCode> {
    container_document(visitor.0).await
}

async fn task_document(visitor: Visitor) -> Json<Task> {
    let disk = own_disk(&visitor).await;
    Json(Writer::new(&visitor).task(false, disk.as_ref()))
}

async fn task_with_tags(visitor: Visitor) -> Json<Task> {
    let disk = own_disk(&visitor).await;
    Json(Writer::new(&visitor).task(true, disk.as_ref()))
}

/// The disk that the containers of a task fill, if the task has its machine for itself.
async fn own_disk(visitor: &Visitor) -> Option<Disk> {
    if visitor.view.memory.task.launch_type != LaunchType::Fargate {
        return None;
    }
    visitor.door.endpoint.runtime.disks().await.ok()?.into_iter().next()
}
