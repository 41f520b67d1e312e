//! Who the agent says it is, and whom it listens to.

use crate::fixture::Bench;
use crate::master::goodbye;
use barque_agent::AgentError;
use barque_model::Resources;

#[tokio::test]
async fn the_hello_describes_the_machine() {
    let mut bench = Bench::new(1);
    bench.config.resources = Some(Resources { cpu_units: 2048, memory_mib: 4096 });
    let _agent = bench.start();
    bench.control.until("a session", |state| !state.hellos.is_empty()).await;
    let hello = bench.control.look(|state| state.hellos[0].1.clone());
    let value =
        |name: &str| hello.attributes.iter().find(|it| it.name == name).and_then(|it| it.value.clone());
    assert_eq!(value("ecs.availability-zone").as_deref(), Some("us-east-1a"));
    assert_eq!(value("ecs.os-type").as_deref(), Some("linux"));
    assert!(value("ecs.cpu-architecture").is_some());
    assert!(
        hello.attributes.iter().any(|it| it.name == "com.amazonaws.ecs.capability.docker-remote-api.1.18")
    );
    assert!(hello.reserved_ports.iter().any(|port| port.number == 51678));
    assert_eq!(hello.resources.map(|it| (it.cpu_units, it.memory_mib)), Some((2048, 4096)));
    assert_eq!((hello.cluster.as_str(), hello.name.as_str()), ("default", "i-1"));
}

/// Seen with a thousand agents that joined at once: welcomes came too late, and each try registered another instance.
#[tokio::test]
async fn an_agent_whose_welcome_got_lost_is_still_one_instance() {
    let bench = Bench::new(1);
    bench.control.change(|state| state.lost_welcomes = 2);
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    let instances: Vec<String> =
        bench.control.look(|state| state.hellos.iter().map(|(_, hello)| hello.instance.clone()).collect());
    assert!(instances.len() > 2 && instances.iter().all(|id| *id == instances[0]), "{instances:?}");
}

#[tokio::test]
async fn masters_of_another_installation_are_refused_with_the_reason() {
    let bench = Bench::new(1);
    let agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    agent.stop().await.expect("ends well");
    bench.control.change(|state| state.cluster_id = "cluster-2".into());
    let error = bench.start().end().await.expect_err("it does not go on");
    assert!(
        matches!(&error, AgentError::ForeignCluster { ours, theirs, .. } if ours == "cluster-1" && theirs == "cluster-2")
    );
    assert!(error.to_string().contains("drain its instance first"), "{error}");
}

#[tokio::test]
async fn who_is_sent_away_for_good_ends() {
    let bench = Bench::new(1);
    let agent = bench.start();
    bench.control.until("a session", |state| !state.hellos.is_empty()).await;
    bench.control.tell(goodbye(false));
    let error = agent.end().await.expect_err("it does not go on");
    assert!(matches!(error, AgentError::Dismissed(reason) if reason == "a test says so"));
}

#[tokio::test]
async fn a_configuration_that_makes_no_sense_is_refused() {
    let mut bench = Bench::new(1);
    bench.config.cluster = "not a name".into();
    assert!(matches!(bench.start().end().await, Err(AgentError::Config(_))));
    bench.config.cluster = "default".into();
    bench.config.masters.clear();
    assert!(matches!(bench.start().end().await, Err(AgentError::Config(_))));
}
