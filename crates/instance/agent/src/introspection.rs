//! The agent's local HTTP introspection API, compatible with the ECS agent.
//!
//! | path | response |
//! |---|---|
//! | `/v1/metadata` | cluster, container instance ARN, version |
//! | `/v1/tasks` | all tasks |
//! | `/v1/tasks?taskarn=ARN`, `/v1/tasks?dockerid=ID` | one task; 404 if not found, 400 if both parameters are given |
//! | `/license` | the license text |
//! | any other | the available commands |

use crate::config::AgentConfig;
use crate::endpoint::{Network, Port, Volume, ports, query_value, redirect_to_clean_path, volumes};
use crate::engine::{ContainerView, TaskView, Views};
use crate::error::AgentError;
use crate::naming::{docker_name, format_rfc3339, scope};
use crate::session_view::{Connections, SessionView};
use axum::Json;
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use barque_model::{ClusterName, Scope, TaskStatus};
use parking_lot::Mutex;
use serde::Serialize;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Length of a short container ID. IDs up to this length are matched as prefixes.
const SHORT_ID_LENGTH: usize = 12;

/// State shared by the introspection handlers.
#[derive(Clone)]
pub(crate) struct Introspection {
    views: Views,
    session: Arc<Mutex<SessionView>>,
    /// The configured cluster, used until a master provides one.
    cluster: String,
    version: String,
}

impl Introspection {
    pub(crate) fn new(config: &AgentConfig, views: Views, session: Arc<Mutex<SessionView>>) -> Self {
        Self { views, session, cluster: config.cluster.clone(), version: config.agent_version.clone() }
    }
}

/// Binds the introspection listener.
pub(crate) async fn bind(address: SocketAddr) -> Result<TcpListener, AgentError> {
    TcpListener::bind(address).await.map_err(|source| AgentError::Introspection { address, source })
}

/// Serves until the agent stops. Requests wait until the instance is registered, because scripts rely on the
/// first response.
pub(crate) async fn serve(
    listener: TcpListener,
    state: Introspection,
    mut master: watch::Receiver<Option<Connections>>,
    stop: CancellationToken,
) -> Result<(), AgentError> {
    let is_new = state.session.lock().identity.cluster_id.is_empty();
    let registered = async { !is_new || master.wait_for(Option::is_some).await.is_ok() };
    stop.run_until_cancelled(registered).await;
    let serving = axum::serve(listener, router(state));
    tokio::select! {
        () = stop.cancelled() => Ok(()),
        served = serving => served.map_err(|error| AgentError::Internal(format!("introspection server failed: {error}"))),
    }
}

pub(crate) fn router(state: Introspection) -> Router {
    Router::new()
        .route("/v1/metadata", any(metadata))
        .route("/v1/tasks", any(tasks))
        .fallback(|| async {
            Json(Commands { available_commands: ["/v1/metadata", "/v1/tasks", "/license"] })
        })
        .route("/license", any(|| async { include_str!("../../../../LICENSE") }))
        .layer(middleware::from_fn(redirect_to_clean_path))
        .with_state(state)
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Commands {
    available_commands: [&'static str; 3],
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Metadata {
    cluster: String,
    container_instance_arn: Option<String>,
    version: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Tasks {
    tasks: Vec<Task>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Task {
    arn: String,
    desired_status: &'static str,
    known_status: &'static str,
    family: String,
    version: String,
    containers: Vec<Container>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Container {
    docker_id: String,
    docker_name: String,
    name: String,
    image: String,
    #[serde(rename = "ImageID")]
    image_id: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<Port>,
    #[serde(skip_serializing_if = "Option::is_none")]
    created_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    restart_count: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    networks: Vec<Network>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<Volume>,
}

async fn metadata(State(state): State<Introspection>) -> Json<Metadata> {
    let identity = state.session.lock().identity.clone();
    let scope = scope(&identity);
    let cluster = if identity.cluster.is_empty() { state.cluster } else { identity.cluster };
    let cluster_name = ClusterName::new(&cluster).ok();
    Json(Metadata {
        container_instance_arn: cluster_name
            .zip(identity.instance)
            .map(|(cluster, id)| scope.instance(&cluster, id)),
        cluster,
        version: format!("Barque Agent - v{}", state.version),
    })
}

async fn tasks(State(state): State<Introspection>, uri: Uri) -> Response {
    let scope = scope(&state.session.lock().identity);
    let all = state.views.all();
    let found = match (query_value(&uri, "taskarn"), query_value(&uri, "dockerid")) {
        (None, None) => {
            let tasks = all.iter().map(|view| task(&scope, &state.views, view)).collect();
            return Json(Tasks { tasks }).into_response();
        }
        (Some(_), Some(_)) => return empty(StatusCode::BAD_REQUEST),
        (Some(arn), None) => all.iter().find(|view| scope.task(&view.cluster, view.id) == arn),
        (None, Some(id)) => {
            let mut matching_tasks =
                all.iter().filter(|view| view.containers.iter().any(|container| matches_id(container, &id)));
            match (matching_tasks.next(), matching_tasks.next()) {
                (Some(view), None) => Some(view),
                // Reject an ambiguous short ID.
                (Some(_), Some(_)) => return empty(StatusCode::BAD_REQUEST),
                (None, _) => None,
            }
        }
    };
    found.map_or_else(
        || empty(StatusCode::NOT_FOUND),
        |view| Json(task(&scope, &state.views, view)).into_response(),
    )
}

fn matches_id(container: &ContainerView, id: &str) -> bool {
    container.runtime_id == id
        || (!id.is_empty() && id.len() <= SHORT_ID_LENGTH && container.runtime_id.starts_with(id))
}

/// Returns an error. Its body is a task without values, as with Amazon's agent.
fn empty(status: StatusCode) -> Response {
    let task =
        serde_json::json!({ "Arn": "", "KnownStatus": "", "Family": "", "Version": "", "Containers": null });
    (status, Json(task)).into_response()
}

/// Returns all tasks in the introspection JSON format.
pub(crate) fn tasks_json(scope: &Scope, views: &Views) -> serde_json::Value {
    serde_json::json!(views.all().iter().map(|view| task(scope, views, view)).collect::<Vec<Task>>())
}

fn task(scope: &Scope, views: &Views, view: &TaskView) -> Task {
    Task {
        arn: scope.task(&view.cluster, view.id),
        desired_status: view.desired_status.as_str(),
        known_status: match view.last_status {
            TaskStatus::Provisioning | TaskStatus::Pending => "PENDING",
            TaskStatus::Activating
            | TaskStatus::Running
            | TaskStatus::Deactivating
            | TaskStatus::Stopping => "RUNNING",
            TaskStatus::Deprovisioning | TaskStatus::Stopped => "STOPPED",
        },
        family: view.definition.family.to_string(),
        version: view.definition.revision.to_string(),
        containers: view
            .containers
            .iter()
            .map(|container| container_response(views, view, container))
            .collect(),
    }
}

fn container_response(views: &Views, view: &TaskView, container: &ContainerView) -> Container {
    Container {
        docker_id: container.runtime_id.clone(),
        docker_name: docker_name(view.id, &view.definition, &container.name),
        name: container.name.clone(),
        image: container.image.clone(),
        image_id: container.image_digest.clone(),
        ports: ports(view, container, false),
        created_at: container.created_at.and_then(format_rfc3339),
        started_at: container.started_at.and_then(format_rfc3339),
        restart_count: container.restarts,
        networks: Network::of(views, view, container).into_iter().collect(),
        volumes: volumes(&view.state.definition, &container.name),
    }
}
