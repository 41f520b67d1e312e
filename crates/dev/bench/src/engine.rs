//! What a Docker Engine is asked beside its own command, which takes longer to start than an answer does.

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

/// Where the Engine of this machine listens.
pub(crate) fn local() -> anyhow::Result<PathBuf> {
    Ok(DockerConfig::of_environment()?.socket)
}

/// Runs `docker` with the Engine at this socket.
pub(crate) async fn docker(socket: &Path, arguments: &[&str]) -> anyhow::Result<()> {
    let host = format!("--host=unix://{}", socket.display());
    crate::subprocess::said("docker", &[&[host.as_str()], arguments].concat()).await
}

/// Asks an Engine for something.
pub(crate) async fn get<T: DeserializeOwned>(socket: &Path, path: &str) -> anyhow::Result<T> {
    let body = call(socket, Method::GET, path, Bytes::new()).await?;
    serde_json::from_slice(&body).with_context(|| path.to_owned())
}

/// Gives an Engine something to do.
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
    let asked = async {
        let answer = sender.send_request(request?).await;
        let (head, body) = answer.map_err(|error| unreachable(&error))?.into_parts();
        let body = body.collect().await.map_err(|error| unreachable(&error))?.to_bytes();
        if head.status.is_success() {
            Ok(body)
        } else {
            Err(anyhow!("{path}: {}", String::from_utf8_lossy(&body)))
        }
    };
    tokio::select! {
        answer = asked => answer,
        // Without an answer it ends only with an error.
        ended = connection => Err(ended.err().map_or_else(|| anyhow!("the Docker Engine closed the connection"), |error| unreachable(&error))),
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

/// Containers with a label, those that have ended too.
pub(crate) async fn labelled(label: &str, value: &str) -> anyhow::Result<Vec<String>> {
    let value = value.replace('/', "%2F");
    let filters = format!("%7B%22label%22%3A%5B%22{label}%3D{value}%22%5D%7D");
    let containers: Vec<Listed> =
        get(&local()?, &format!("/v1.41/containers/json?all=true&filters={filters}")).await?;
    Ok(containers.into_iter().map(|container| container.id).collect())
}

/// The first processes of the containers of one of Barque's tasks.
pub(crate) async fn first_process(task: &str) -> anyhow::Result<Vec<u32>> {
    let mut pids = Vec::new();
    for id in labelled("dev.barque.task", task).await? {
        let inspected: Inspected = get(&local()?, &format!("/v1.41/containers/{id}/json")).await?;
        pids.push(inspected.state.pid);
    }
    Ok(pids)
}
