//! Logs that the agent delivers because its runtime does not.

use crate::fixture::{Bench, MACHINE, with_containers};
use crate::master::PATIENCE;
use barque_model::container_definition::{LogConfiguration, LogDriver};
use barque_model::{ContainerDefinition, TaskId};
use std::collections::BTreeMap;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket};

/// A container that says something and ends, with a log that goes to a syslog at an address.
fn says_last_words(address: &str) -> ContainerDefinition {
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

async fn hear_last_words(listener: &TcpListener) {
    let mut said = String::new();
    while !said.ends_with(": last words\n") {
        let (mut stream, _) = listener.accept().await.expect("somebody connects");
        let mut bytes = [0; 1000];
        let read = stream.read(&mut bytes).await.expect("he speaks");
        said.push_str(&String::from_utf8_lossy(&bytes[..read]));
    }
}

#[tokio::test]
async fn what_a_task_left_waits_for_its_last_lines_also_while_the_agent_is_dead() {
    let mut bench = Bench::new(1);
    bench.config.cleanup.task_wait = std::time::Duration::ZERO;
    // An address where nobody listens yet, and nobody else can.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let agent = bench.start();
    bench.control.assign(with_containers(TaskId(1), vec![says_last_words(&address.to_string())]));
    bench.stopped(TaskId(1)).await;
    agent.kill().await;

    let _agent = bench.start();
    let listener = socket.listen(16).unwrap();
    hear_last_words(&listener).await;
    bench.machine("what the task left goes then", |world| world.containers(MACHINE).is_empty()).await;
}

#[tokio::test]
async fn a_container_whose_end_is_told_before_its_start_is_heard() {
    let mut bench = Bench::new(1);
    // Long after it has ended.
    bench.start_answers_after = std::time::Duration::from_secs(1);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let _agent = bench.start();
    bench.control.assign(with_containers(TaskId(1), vec![says_last_words(&address)]));
    let heard = tokio::time::timeout(PATIENCE, hear_last_words(&listener)).await;
    heard.expect("its log is delivered");
}
