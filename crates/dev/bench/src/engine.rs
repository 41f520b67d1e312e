//! A minimal Docker Engine API client, used because starting the `docker` CLI takes longer than the request
//! itself.

use anyhow::{Context, anyhow};
use barque_runtime_docker::DockerConfig;
use bytes::Bytes;
use http::{Method, Request, header};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};
use tokio::net::UnixStream;

/// Returns the socket path of the local Docker daemon.
pub(crate) fn local() -> anyhow::Result<PathBuf> {
    Ok(DockerConfig::from_env()?.socket)
}

/// Runs the `docker` CLI against the daemon at `socket`.
pub(crate) async fn docker(socket: &Path, arguments: &[&str]) -> anyhow::Result<()> {
    let host = format!("--host=unix://{}", socket.display());
    crate::subprocess::run_command("docker", &[&[host.as_str()], arguments].concat()).await
}

/// Sends a GET request and parses the JSON response.
pub(crate) async fn get<T: DeserializeOwned>(socket: &Path, path: &str) -> anyhow::Result<T> {
    let body = call(socket, Method::GET, path, Bytes::new()).await?;
    serde_json::from_slice(&body).with_context(|| path.to_owned())
}

/// Sends a POST request with a JSON body.
pub(crate) async fn post(socket: &Path, path: &str, body: &serde_json::Value) -> anyhow::Result<()> {
    call(socket, Method::POST, path, body.to_string().into()).await.map(drop)
}

async fn call(socket: &Path, method: Method, path: &str, body: Bytes) -> anyhow::Result<Bytes> {
    let unreachable = |error: &dyn std::error::Error| anyhow!("{}: {error}", socket.display());
    let stream = UnixStream::connect(socket).await.map_err(|error| unreachable(&error))?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|error| unreachable(&error))?;
    let request = Request::builder().method(method).uri(path).header(header::HOST, "docker");
    let request = request.header(header::CONTENT_TYPE, "application/json").body(Full::new(body));
    let exchange = async {
        let response = sender.send_request(request?).await;
        let (head, body) = response.map_err(|error| unreachable(&error))?.into_parts();
        let body = body.collect().await.map_err(|error| unreachable(&error))?.to_bytes();
        if head.status.is_success() {
            Ok(body)
        } else {
            Err(anyhow!("{path}: {}", String::from_utf8_lossy(&body)))
        }
    };
    tokio::select! {
        response = exchange => response,
        // The connection finishes before the response only on failure.
        result = connection => Err(result.err().map_or_else(|| anyhow!("the Docker Engine closed the connection"), |error| unreachable(&error))),
    }
}

#[derive(Deserialize)]
struct Listed {
    #[serde(rename = "Id")]
    id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inspected {
    state: State,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct State {
    pid: u32,
}

/// Returns the IDs of the containers with a label, including exited ones.
pub(crate) async fn labelled(label: &str, value: &str) -> anyhow::Result<Vec<String>> {
    let value = value.replace('/', "%2F");
    let filters = format!("%7B%22label%22%3A%5B%22{label}%3D{value}%22%5D%7D");
    let containers: Vec<Listed> =
        get(&local()?, &format!("/v1.41/containers/json?all=true&filters={filters}")).await?;
    Ok(containers.into_iter().map(|container| container.id).collect())
}

/// Returns the init PIDs of a Barque task's containers.
pub(crate) async fn init_pids(task: &str) -> anyhow::Result<Vec<u32>> {
    let mut pids = Vec::new();
    for id in labelled("dev.barque.task", task).await? {
        let inspected: Inspected = get(&local()?, &format!("/v1.41/containers/{id}/json")).await?;
        pids.push(inspected.state.pid);
    }
    Ok(pids)
}
