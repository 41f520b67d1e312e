//! The hello that opens a session.

use crate::world::{A, Agent, World, hello};
use barque_model::InstanceId;
use barque_proto::agent::v1::{Heartbeat, Hello, agent_message};
use barque_proto::types::v1::{Attribute, Port, Resources, Tag};
use barque_test_support::master::accept;
use expect_test::{Expect, expect};

#[tokio::test]
async fn welcome_contains_instance_id_and_masters() {
    let world = World::one().await;
    let mut agent = world.connect(1, Hello { instance: String::new(), ..hello(1) }).await.unwrap();
    let welcome = agent.welcome().await;
    let id: InstanceId = welcome.instance.parse().expect("the master generates an instance ID");
    assert!(world.instance(id).is_some_and(|instance| instance.connected && instance.name == "i-a"));
    assert_eq!(welcome.heartbeat_interval_ms, 50);
    assert_eq!(welcome.lost_after_ms, 120_000);
    assert_eq!((welcome.cluster_id.as_str(), welcome.cluster.as_str()), ("test", "default"));
    assert_eq!((welcome.region.as_str(), welcome.account.as_str()), ("us-east-1", "000000000000"));
    assert_eq!(welcome.masters.unwrap().grpc, [world.addresses[&1].clone()]);
    let set = agent.next_set().await;
    assert_eq!(set.kind(), barque_proto::agent::v1::assignment_set::Kind::Complete);
    assert!(set.assignments.is_empty() && set.results_in > 0);
}

#[tokio::test]
async fn untagged_instance_gets_agent_tags() {
    let world = World::one().await;
    let tagged = |number, value: &str| {
        let tags = vec![Tag { key: "stack".into(), value: value.into() }];
        Hello { instance: A.to_string(), tags, ..hello(number) }
    };
    for (number, value) in [(1, "test"), (2, "other")] {
        world.connect(1, tagged(number, value)).await.unwrap().welcome().await;
        let instance = world.instance(A).unwrap();
        assert_eq!(instance.tags.iter().map(|tag| tag.value.as_str()).collect::<Vec<_>>(), ["test"]);
    }
}

#[tokio::test]
async fn default_cluster_is_created_by_its_first_instance() {
    let world = World::one().await;
    let name = barque_model::ClusterName::new("default").unwrap();
    let delete = barque_state::command::DeleteCluster { name };
    accept(world.replica(), barque_state::Command::DeleteCluster(delete)).await;
    assert_eq!(world.connect(1, hello(1)).await.unwrap().welcome().await.cluster, "default");
}

#[tokio::test]
async fn hello_for_missing_cluster_does_not_grow_the_log() {
    let world = World::one().await;
    let last_index = || world.replica().with_state(barque_state::State::last_applied);
    let before = last_index();
    for number in 1..=20 {
        let rejected = world.connect(1, Hello { cluster: "web".into(), ..hello(number) }).await;
        assert!(rejected.is_err_and(|status| status.code() == tonic::Code::FailedPrecondition));
    }
    // The master may write a few entries of its own.
    assert!(last_index() < before + 20);
}

#[tokio::test]
async fn rejects_invalid_hello() {
    let world = World::one().await;
    let check = async |hello: Hello, expected: Expect| {
        let Err(status) = world.connect(1, hello).await else { panic!("accepted") };
        expected.assert_eq(&format!("{:?}: {}", status.code(), status.message()));
    };
    check(
        Hello { instance: "xyz".into(), ..hello(1) },
        expect!["InvalidArgument: hello: container instance longArn, shortId or id should be 32 hexadecimal digits: xyz"],
    )
    .await;
    check(Hello { cluster: "no way".into(), ..hello(1) }, expect!["InvalidArgument: hello: Cluster name should be 1 to 255 letters, digits, hyphens and underscores."]).await;
    check(
        Hello { cluster: "elsewhere".into(), ..hello(1) },
        expect!["FailedPrecondition: cluster 'elsewhere' does not exist: run `barque cluster create elsewhere`, or correct the agent's `cluster` setting"],
    )
    .await;
    check(Hello { resources: None, ..hello(1) }, expect!["InvalidArgument: hello: resources are missing"])
        .await;
    check(
        Hello { name: "x".repeat(256), ..hello(1) },
        expect!["InvalidArgument: hello: the name is longer than 255 bytes"],
    )
    .await;
    check(
        Hello { runtime_version: "x".repeat(256), ..hello(1) },
        expect!["InvalidArgument: hello: the runtime version is longer than 255 bytes"],
    )
    .await;
    let attribute = |name: &str| Attribute { name: name.into(), ..Attribute::default() };
    check(
        Hello { attributes: vec![attribute("a b")], ..hello(1) },
        expect!["InvalidArgument: hello: Invalid attribute name: 'a b'"],
    )
    .await;
    check(
        Hello { attributes: vec![attribute("a"); 257], ..hello(1) },
        expect!["InvalidArgument: hello: more than 256 attributes, 256 reserved ports or 256 devices"],
    )
    .await;
    check(
        Hello { reserved_ports: vec![Port::default()], ..hello(1) },
        expect!["InvalidArgument: hello: protocol: '' is not a known value"],
    )
    .await;
    assert!(world.instance(A).is_none(), "no instance should be registered");

    let beat = agent_message::Message::Heartbeat(Heartbeat { number: 1 });
    let Err(status) = Agent::connect_with(&world.addresses[&1], beat).await else { panic!("accepted") };
    expect!["the first message of a session must be a hello"].assert_eq(status.message());
}

#[tokio::test]
async fn session_without_hello_times_out() {
    let world =
        World::with_config(1, |config| config.hello_timeout = std::time::Duration::from_millis(50)).await;
    let (_up, rx) = tokio::sync::mpsc::channel(1);
    let mut client = Agent::connect(&world.addresses[&1], hello(1)).await.unwrap().client;
    let silent = client.session(tokio_stream::wrappers::ReceiverStream::new(rx));
    let status = tokio::time::timeout(barque_test_support::wait::TIMEOUT, silent).await.unwrap().unwrap_err();
    assert_eq!(status.code(), tonic::Code::DeadlineExceeded, "{status}");
}

#[tokio::test]
async fn first_duplicate_attribute_wins() {
    let world = World::one().await;
    let zone = |value: &str| Attribute { name: "ecs.availability-zone".into(), value: Some(value.into()) };
    world.agent(Hello { attributes: vec![zone("us-east-1b"), zone("a-mine")], ..hello(1) }).await;
    assert_eq!(world.instance(A).unwrap().zone(), "us-east-1b");
}

#[tokio::test]
async fn unchanged_reconnect_writes_nothing() {
    let world = World::one().await;
    let _first = world.agent(hello(1)).await;
    let applied = *world.replica().applied().borrow();
    let _second = world.agent(hello(2)).await;
    assert_eq!(*world.replica().applied().borrow(), applied);
}

#[tokio::test]
async fn reconnect_keeps_instance_identity() {
    let world = World::one().await;
    drop(world.agent(hello(1)).await);
    let resources = Some(Resources { cpu_units: 8192, memory_mib: 8192 });
    world.agent(Hello { resources, ..hello(2) }).await;
    let instance = world.instance(A).unwrap();
    assert_eq!(instance.registered.cpu_units, 8192);
    assert_eq!(world.replica().with_state(|state| state.instances().count()), 1);
    accept(world.replica(), barque_test_support::master::create_cluster("other")).await;
    let moved = world.connect(1, Hello { cluster: "other".into(), ..hello(3) }).await;
    assert_eq!(moved.err().map(|status| status.code()), Some(tonic::Code::FailedPrecondition));
}
