//! Tests of the agent's local introspection API.

use crate::fixture::{Fixture, assignment};
use barque_model::TaskId;
use serde_json::{Value, json};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const TASK: TaskId = TaskId(1);

/// Returns a free local address.
fn free_address() -> SocketAddr {
    std::net::TcpListener::bind("127.0.0.1:0")
        .and_then(|listener| listener.local_addr())
        .expect("a port is free")
}

async fn get(address: SocketAddr, path: &str) -> (u16, Value) {
    let mut stream = TcpStream::connect(address).await.expect("the introspection API is listening");
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("request is written");
    let mut text = String::new();
    stream.read_to_string(&mut text).await.expect("response is read");
    let status = text
        .split_whitespace()
        .nth(1)
        .and_then(|code| code.parse().ok())
        .expect("response has a status code");
    let body = text.split_once("\r\n\r\n").map(|(_, body)| body).unwrap_or_default();
    (status, serde_json::from_str(body).expect("JSON"))
}

#[tokio::test]
async fn metadata_and_tasks_match_ecs_format() {
    let mut fixture = Fixture::new(1);
    let address = free_address();
    fixture.config.introspection = Some(address);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;

    let (status, metadata) = get(address, "/v1/metadata").await;
    assert_eq!((status, &metadata["Cluster"]), (200, &json!("default")));
    let instance = metadata["ContainerInstanceArn"].as_str().expect("instance ARN is a string");
    let instance_id = fixture.control.read(|state| state.hellos[0].1.instance.clone());
    assert_eq!(instance.split('/').next_back(), Some(instance_id.as_str()));
    assert!(instance.starts_with("arn:aws:ecs:us-east-1:000000000000:container-instance/default/"));

    let (_, tasks) = get(address, "/v1/tasks").await;
    let task = &tasks["Tasks"][0];
    assert_eq!(
        (&task["KnownStatus"], &task["Family"], &task["Version"]),
        (&json!("RUNNING"), &json!("web"), &json!("3"))
    );
    let container = &task["Containers"][0];
    assert_eq!(container["Networks"], json!([{ "NetworkMode": "bridge", "IPv4Addresses": [""] }]));
    assert!(container["CreatedAt"].is_string(), "{container}");
    let arn = task["Arn"].as_str().expect("task ARN is a string");
    let docker_id = task["Containers"][0]["DockerId"].as_str().expect("Docker ID is a string");

    assert_eq!(get(address, &format!("/v1/tasks?taskarn={arn}")).await, (200, task.clone()));
    assert_eq!(get(address, &format!("/v1/tasks?dockerid={docker_id}")).await, (200, task.clone()));
    assert_eq!(get(address, &format!("/v1/tasks?dockerid={}", &docker_id[..12])).await, (200, task.clone()));
    assert_eq!(get(address, "/v1/tasks?dockerid=nonsense").await.0, 404);
    assert_eq!(get(address, &format!("/v1/tasks?taskarn={arn}&dockerid={docker_id}")).await.0, 400);
    let (status, commands) = get(address, "/anything").await;
    assert_eq!((status, &commands["AvailableCommands"][0]), (200, &json!("/v1/metadata")));
}
