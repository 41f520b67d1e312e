//! Tests of log delivery by the agent, for runtimes that do not deliver logs themselves.

use crate::fixture::{Fixture, MACHINE, with_containers};
use crate::master::TIMEOUT;
use barque_model::container_definition::{LogConfiguration, LogDriver};
use barque_model::{ContainerDefinition, TaskId};
use std::collections::BTreeMap;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket};

/// Builds a container that prints one line and exits, logging to the syslog server at `address`.
fn syslog_container(address: &str) -> ContainerDefinition {
    let log = LogConfiguration {
        driver: LogDriver::Syslog,
        options: BTreeMap::from([("syslog-address".to_owned(), format!("tcp://{address}"))]),
        secret_options: Vec::new(),
    };
    ContainerDefinition {
        name: "app".into(),
        image: "registry.example/app:1".into(),
        command: ["echo", "last", "words"].map(str::to_owned).into(),
        essential: true,
        log_configuration: Some(log),
        ..ContainerDefinition::default()
    }
}

async fn receive_last_line(listener: &TcpListener) {
    let mut received = String::new();
    while !received.ends_with(": last words\n") {
        let (mut stream, _) = listener.accept().await.expect("the agent connects");
        let mut bytes = [0; 1000];
        let read = stream.read(&mut bytes).await.expect("log data is read");
        received.push_str(&String::from_utf8_lossy(&bytes[..read]));
    }
}

#[tokio::test]
async fn cleanup_waits_for_log_delivery_across_agent_crash() {
    let mut fixture = Fixture::new(1);
    fixture.config.cleanup.task_wait = std::time::Duration::ZERO;
    // Bind without listening, which reserves the address but refuses connections.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let agent = fixture.start();
    fixture.control.assign(with_containers(TaskId(1), vec![syslog_container(&address.to_string())]));
    fixture.stopped(TaskId(1)).await;
    agent.kill().await;

    let _agent = fixture.start();
    let listener = socket.listen(16).unwrap();
    receive_last_line(&listener).await;
    fixture
        .wait_for_host("the task is removed after delivery", |world| world.containers(MACHINE).is_empty())
        .await;
}

#[tokio::test]
async fn delivers_log_when_exit_precedes_start_response() {
    let mut fixture = Fixture::new(1);
    // The start call returns long after the container has exited.
    fixture.start_delay = std::time::Duration::from_secs(1);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let _agent = fixture.start();
    fixture.control.assign(with_containers(TaskId(1), vec![syslog_container(&address)]));
    let received = tokio::time::timeout(TIMEOUT, receive_last_line(&listener)).await;
    received.expect("the log is delivered");
}

#[tokio::test]
async fn log_of_an_untrusted_task_is_not_left_to_the_runtime() {
    let mut fixture = Fixture::new(1);
    fixture.capabilities = vec!["com.amazonaws.ecs.capability.logging-driver.syslog".into()];
    fixture.config.tasks.untrusted = true;
    fixture.config.outbound_networks = vec!["127.0.0.1/32".parse().unwrap()];
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();

    let _agent = fixture.start();
    fixture.control.assign(with_containers(TaskId(1), vec![syslog_container(&address)]));
    tokio::time::timeout(TIMEOUT, receive_last_line(&listener)).await.expect("the agent delivers the log");
}

#[tokio::test]
async fn stopped_task_keeps_its_log_through_a_long_outage() {
    let mut fixture = Fixture::new(1);
    fixture.config.cleanup.task_wait = std::time::Duration::ZERO;
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap().to_string();

    let agent = fixture.start();
    fixture.control.assign(with_containers(TaskId(1), vec![syslog_container(&address)]));
    fixture.stopped(TaskId(1)).await;

    // Small steps let the agent act on each timer, and exchange its heartbeats.
    tokio::time::pause();
    for _ in 0..30_000 {
        tokio::time::advance(std::time::Duration::from_millis(10)).await;
    }
    tokio::time::resume();

    // The restart skips the rest of the delivery's backoff.
    agent.kill().await;
    let listener = socket.listen(16).unwrap();
    let _agent = fixture.start();
    tokio::time::timeout(TIMEOUT, receive_last_line(&listener)).await.expect("the log is delivered");
}
