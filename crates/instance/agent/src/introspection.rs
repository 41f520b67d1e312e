//! What the agent tells people on its own machine, over HTTP, in the shapes of ECS's agent.
//!
//! | path | answer |
//! |---|---|
//! | `/v1/metadata` | cluster, ARN of the container instance, version |
//! | `/v1/tasks` | all tasks |
//! | `/v1/tasks?taskarn=ARN`, `/v1/tasks?dockerid=ID` | one task; 404 if there is none, 400 if both are asked for |
//! | any other | the available commands |

use crate::config::AgentConfig;
use crate::endpoint::{Network, Volume, volumes};
use crate::engine::{ContainerView, TaskView, Views, each_port};
use crate::error::AgentError;
use crate::naming::{civil, docker_name, scope};
use crate::session_view::{Connections, SessionView};
use axum::Json;
use axum::Router;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use barque_model::{ClusterName, Scope};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Shorter ids of containers would mean many.
const SHORT_ID_LENGTH: usize = 12;

/// What the pages are made of.
#[derive(Clone)]
pub(crate) struct Introspection {
    views: Views,
    session: Arc<Mutex<SessionView>>,
    /// Cluster of the configuration, until a master has told.
    cluster: String,
    version: String,
}

impl Introspection {
    pub(crate) fn new(config: &AgentConfig, views: Views, session: Arc<Mutex<SessionView>>) -> Self {
        Self { views, session, cluster: config.cluster.clone(), version: config.agent_version.clone() }
    }
}

/// Takes the port.
pub(crate) async fn bind(address: SocketAddr) -> Result<TcpListener, AgentError> {
    TcpListener::bind(address).await.map_err(|source| AgentError::Introspection { address, source })
}

/// Serves until the agent stops. Who asks before the instance is registered waits for his answer: scripts take the first one.
pub(crate) async fn serve(
    listener: TcpListener,
    pages: Introspection,
    mut master: watch::Receiver<Option<Connections>>,
    stop: CancellationToken,
) -> Result<(), AgentError> {
    let is_new = pages.session.lock().identity.cluster_id.is_empty();
    let registered = async { !is_new || master.wait_for(Option::is_some).await.is_ok() };
    stop.run_until_cancelled(registered).await;
    let serving = axum::serve(listener, router(pages));
    tokio::select! {
        () = stop.cancelled() => Ok(()),
        served = serving => served.map_err(|error| AgentError::Broken(format!("introspection: {error}"))),
    }
}

pub(crate) fn router(pages: Introspection) -> Router {
    Router::new()
        .route("/v1/metadata", get(metadata))
        .route("/v1/tasks", get(tasks))
        .fallback(|| async {
            Json(Commands { available_commands: ["/v1/metadata", "/v1/tasks", "/license"] })
        })
        .route("/license", get(|| async { "Apache License, Version 2.0\n" }))
        .with_state(pages)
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
    ports: Vec<ContainerPort>,
    #[serde(skip_serializing_if = "Option::is_none")]
    created_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    restart_count: Option<u32>,
    networks: Vec<Network>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<Volume>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ContainerPort {
    container_port: u16,
    host_port: u16,
    protocol: &'static str,
    host_ip: String,
}

#[derive(Deserialize)]
struct Wanted {
    taskarn: Option<String>,
    dockerid: Option<String>,
}

async fn metadata(State(pages): State<Introspection>) -> Json<Metadata> {
    let identity = pages.session.lock().identity.clone();
    let scope = scope(&identity);
    let cluster = if identity.cluster.is_empty() { pages.cluster } else { identity.cluster };
    let named = ClusterName::new(&cluster).ok();
    Json(Metadata {
        container_instance_arn: named
            .zip(identity.instance)
            .map(|(cluster, id)| scope.instance(&cluster, id)),
        cluster,
        version: format!("Barque Agent - v{}", pages.version),
    })
}

async fn tasks(State(pages): State<Introspection>, Query(wanted): Query<Wanted>) -> Response {
    let scope = scope(&pages.session.lock().identity);
    let all = pages.views.all();
    let found = match (wanted.taskarn, wanted.dockerid) {
        (None, None) => {
            let tasks = all.iter().map(|view| task(&scope, view)).collect();
            return Json(Tasks { tasks }).into_response();
        }
        (Some(_), Some(_)) => return empty(StatusCode::BAD_REQUEST),
        (Some(arn), None) => all.iter().find(|view| scope.task(&view.cluster, view.id) == arn),
        (None, Some(id)) => {
            let mut holders =
                all.iter().filter(|view| view.containers.iter().any(|container| is_meant(container, &id)));
            match (holders.next(), holders.next()) {
                (Some(view), None) => Some(view),
                // A short id that means several containers means none.
                (Some(_), Some(_)) => return empty(StatusCode::BAD_REQUEST),
                (None, _) => None,
            }
        }
    };
    found.map_or_else(|| empty(StatusCode::NOT_FOUND), |view| Json(task(&scope, view)).into_response())
}

fn is_meant(container: &ContainerView, id: &str) -> bool {
    container.runtime_id == id
        || (!id.is_empty() && id.len() <= SHORT_ID_LENGTH && container.runtime_id.starts_with(id))
}

fn empty(status: StatusCode) -> Response {
    (status, Json(serde_json::json!({}))).into_response()
}

/// All tasks, as they are shown here.
pub(crate) fn tasks_of(scope: &Scope, views: &Views) -> serde_json::Value {
    serde_json::json!(views.all().iter().map(|view| task(scope, view)).collect::<Vec<Task>>())
}

fn task(scope: &Scope, view: &TaskView) -> Task {
    Task {
        arn: scope.task(&view.cluster, view.id),
        desired_status: view.desired_status.as_str(),
        known_status: view.last_status.as_str(),
        family: view.definition.family.to_string(),
        version: view.definition.revision.to_string(),
        containers: view.containers.iter().map(|container| shown(view, container)).collect(),
    }
}

fn shown(view: &TaskView, container: &ContainerView) -> Container {
    let definition = &view.memory.definition;
    let spec = &definition.spec;
    // Only an interface of its own is known here: the addresses on a bridge are told to the containers themselves.
    let addresses = view.memory.task.interface.iter().map(|interface| interface.address);
    Container {
        docker_id: container.runtime_id.clone(),
        docker_name: docker_name(view.id, &view.definition, &container.name),
        name: container.name.clone(),
        image: container.image.clone(),
        image_id: container.image_digest.clone(),
        ports: container
            .ports
            .iter()
            .flat_map(each_port)
            .map(|port| ContainerPort {
                container_port: port.container_port,
                host_port: port.host_port,
                protocol: port.protocol.as_str(),
                host_ip: port.bind_ip.clone(),
            })
            .collect(),
        created_at: container.created_at.and_then(civil),
        started_at: container.started_at.and_then(civil),
        restart_count: container.restarts,
        networks: vec![Network::plain(spec.network_mode, addresses.collect())],
        volumes: spec.container(&container.name).map_or_else(Vec::new, |it| volumes(definition, it)),
    }
}
