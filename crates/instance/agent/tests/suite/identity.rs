//! Tests of the agent's identity, and of which masters it accepts.

use crate::fixture::Fixture;
use crate::master::goodbye;
use barque_agent::AgentError;
use barque_model::Resources;

#[tokio::test]
async fn hello_describes_host() {
    let mut fixture = Fixture::new(1);
    fixture.config.resources = Some(Resources { cpu_units: 2048, memory_mib: 4096 });
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| !state.hellos.is_empty()).await;
    let hello = fixture.control.read(|state| state.hellos[0].1.clone());
    let value = |name: &str| {
        hello.attributes.iter().find(|item| item.name == name).and_then(|item| item.value.clone())
    };
    assert_eq!(value("ecs.availability-zone").as_deref(), Some("us-east-1a"));
    assert_eq!(value("ecs.os-type").as_deref(), Some("linux"));
    assert!(value("ecs.cpu-architecture").is_some());
    assert!(
        hello
            .attributes
            .iter()
            .any(|item| item.name == "com.amazonaws.ecs.capability.docker-remote-api.1.18")
    );
    assert!(hello.reserved_ports.iter().any(|port| port.number == 51678));
    assert_eq!(hello.resources.map(|item| (item.cpu_units, item.memory_mib)), Some((2048, 4096)));
    assert_eq!((hello.cluster.as_str(), hello.name.as_str()), ("default", "i-1"));
}

/// Regression test: when 1000 agents joined at once, `Welcome` messages arrived too late and every retry
/// registered a new instance.
#[tokio::test]
async fn keeps_instance_id_when_welcome_is_lost() {
    let fixture = Fixture::new(1);
    fixture.control.change(|state| state.lost_welcomes = 2);
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    let instances: Vec<String> =
        fixture.control.read(|state| state.hellos.iter().map(|(_, hello)| hello.instance.clone()).collect());
    assert!(instances.len() > 2 && instances.iter().all(|id| *id == instances[0]), "{instances:?}");
}

#[tokio::test]
async fn rejects_masters_of_other_installation() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    agent.stop().await.expect("agent stops cleanly");
    fixture.control.change(|state| state.cluster_id = "cluster-2".into());
    let error = fixture.start().wait_for_exit().await.expect_err("agent exits with an error");
    assert!(
        matches!(&error, AgentError::ForeignCluster { agent_cluster_id: ours, master_cluster_id: theirs, .. } if ours == "cluster-1" && theirs == "cluster-2")
    );
    assert!(error.to_string().contains("drain its instance first"), "{error}");
}

#[tokio::test]
async fn exits_on_final_goodbye() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.until("a session is established", |state| !state.hellos.is_empty()).await;
    fixture.control.broadcast(goodbye(false));
    let error = agent.wait_for_exit().await.expect_err("agent exits with an error");
    assert!(matches!(error, AgentError::Dismissed(reason) if reason == "requested by the test"));
}

#[tokio::test]
async fn rejects_invalid_configuration() {
    let mut fixture = Fixture::new(1);
    fixture.config.cluster = "not a name".into();
    assert!(matches!(fixture.start().wait_for_exit().await, Err(AgentError::Config(_))));
    fixture.config.cluster = "default".into();
    fixture.config.masters.clear();
    assert!(matches!(fixture.start().wait_for_exit().await, Err(AgentError::Config(_))));
}
