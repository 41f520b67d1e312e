//! Two agents with one identity: a reboot, or a clone.

use crate::world::{A, World, hello};
use barque_model::attribute::INCARNATION;
use barque_model::{Resources, Verbatim};
use barque_proto::agent::v1::{Hello, master_message};
use barque_proto::types::v1::Attribute;
use barque_state::Command;
use barque_state::command::{RegisterInstance, SetInstancesConnected};
use barque_streams::Streams as _;
use barque_test_support::master::{accept, name};
use barque_test_support::wait::{self, TIMEOUT};
use std::time::Duration;
use tonic::Code;

fn boot(incarnation: &str, session_number: u64) -> Hello {
    let attributes = vec![Attribute { name: INCARNATION.into(), value: Some(incarnation.into()) }];
    Hello { attributes, ..hello(session_number) }
}

fn owner_incarnation(world: &World) -> String {
    world
        .instance(A)
        .expect("the instance is registered")
        .attribute(INCARNATION)
        .expect("the instance has an incarnation")
        .to_owned()
}

async fn wait_for_alarm_on_all_masters(world: &World) {
    let is_raised = || {
        let mut alarms = world.dispatchers.values().map(|dispatcher| dispatcher.alarms().concat());
        alarms.all(|alarms| alarms.contains(&A.to_string())).then_some(())
    };
    wait::until_some("every master has the alarm", is_raised).await;
}

#[tokio::test]
async fn rejects_clone_while_original_is_connected() {
    let world = World::three().await;
    let web = world.definition(0).await;
    let mut original = world.agent(boot("original", 1)).await;
    for master in 1..=3 {
        let rejection = world.connect(master, boot("clone", 2_000_000)).await.err();
        assert_eq!(rejection.map(|status| status.code()), Some(Code::Unavailable), "master {master}");
    }
    world.start(1, &web, A).await;
    assert_eq!(original.next_set().await.assignments.len(), 1);
    assert_eq!(owner_incarnation(&world), "original");
}

#[tokio::test]
async fn clone_rejection_is_final_once_original_is_seen_again() {
    let world = World::with_config(1, |config| config.heartbeat_timeout = Duration::from_secs(4)).await;
    let mut original = world.agent(boot("original", 1)).await;
    let mut clone = wait::until("the rejection is final", TIMEOUT, async || {
        original.heartbeat_until_acknowledged(1).await;
        world.connect(1, boot("clone", 2_000_000)).await
    })
    .await;
    assert!(matches!(clone.next().await, Some(master_message::Message::DuplicateAgent(_))));
    wait_for_alarm_on_all_masters(&world).await;
}

#[tokio::test]
async fn admits_rebooted_host_after_previous_boot_is_lost() {
    let world = World::with_config(1, |config| config.heartbeat_timeout = Duration::from_millis(400)).await;
    // A host that loses power leaves its connection open.
    let mut before = world.agent(boot("before", 1)).await;
    let mut after = wait::until("the rebooted host is admitted", TIMEOUT, async || {
        world.connect(1, boot("after", 1_000_000)).await
    })
    .await;
    after.welcome().await;
    before.goodbye().await;
    assert_eq!(owner_incarnation(&world), "after");
    assert!(world.dispatchers[&1].alarms().is_empty());
}

#[tokio::test]
async fn admits_one_of_two_concurrent_claims() {
    let world = World::three().await;
    // Registered without a session, so that no liveness report marks it connected again.
    let register = RegisterInstance {
        id: A,
        cluster: name("default"),
        name: "i-a".into(),
        registered: Resources { cpu_units: 1024, memory_mib: 1024 },
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: vec![barque_model::Attribute { name: INCARNATION.into(), value: Some("before".into()) }],
        agent_version: String::new(),
        runtime_version: String::new(),
        verbatim: Verbatim::default(),
    };
    accept(world.replica(), Command::RegisterInstance(register)).await;
    let lose = Command::SetInstancesConnected(SetInstancesConnected { changes: vec![(A, false)] });
    accept(world.replica(), lose).await;
    let (first, second) =
        tokio::join!(world.connect(2, boot("one", 1_000_000)), world.connect(3, boot("other", 1_000_000)));
    assert!(first.is_ok() != second.is_ok(), "admitted: {} and {}", first.is_ok(), second.is_ok());
}

#[tokio::test]
async fn self_reported_copy_only_raises_alarm() {
    let world = World::three().await;
    let _original = world.agent(boot("original", 1)).await;
    let follower = world.masters.followers().await[0];
    let mut copy =
        world.connect(follower, Hello { is_copy: true, resources: None, ..hello(0) }).await.unwrap();
    assert!(matches!(copy.next().await, Some(master_message::Message::DuplicateAgent(_))));
    wait_for_alarm_on_all_masters(&world).await;
}
