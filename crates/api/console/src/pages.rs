//! The pages of resources, and the actions on them.
//!
//! ECS pages read the native API. The other AWS services are described by tables of columns in [`resource`], which
//! [`listing`] renders from their JSON documents.

mod action;
mod audit;
mod cluster;
mod drill;
mod editor;
mod instance;
mod link;
mod listing;
mod resource;
mod service;
mod task;
mod task_definition;
mod volume;
mod widget;

use axum::Router;
use axum::routing::get;

pub(crate) use self::service::Failures;

pub(crate) fn routes() -> Router {
    Router::new()
        .route("/ui/clusters", get(cluster::list))
        .route("/ui/services", get(service::list))
        .route("/ui/services/{cluster}/{name}", get(service::show))
        .route("/ui/services/create", get(editor::open_new).post(editor::submit_new))
        .route("/ui/services/{cluster}/{name}/edit", get(editor::open).post(editor::submit))
        .route("/ui/tasks", get(task::list))
        .route("/ui/tasks/{cluster}/{id}", get(task::show))
        .route("/ui/instances", get(instance::list))
        .route("/ui/instances/{cluster}/{id}", get(instance::show))
        .route("/ui/task-definitions", get(task_definition::families))
        .route("/ui/task-definitions/{family}", get(task_definition::revisions))
        .route("/ui/task-definitions/{family}/{revision}", get(task_definition::show))
        .route("/ui/volumes", get(volume::list))
        .route("/ui/volumes/{cluster}/{name}", get(volume::show))
        .route("/ui/drills", get(drill::list))
        .route("/ui/drills/{ended_at_ms}", get(drill::show))
        .route("/ui/audit", get(audit::list))
        .route("/ui/actions/{name}", get(action::confirm).post(action::run))
        .merge(resource::routes())
}
