//! Two agents with one identity: a reboot, or a clone.

use crate::fixture::{PATIENCE, accept, name, until};
use crate::world::{A, World, hello};
use barque_model::Resources;
use barque_model::attribute::INCARNATION;
use barque_proto::agent::v1::{Hello, master_message};
use barque_proto::types::v1::Attribute;
use barque_state::Command;
use barque_state::command::{RegisterInstance, SetInstancesConnected};
use barque_streams::Streams as _;
use std::time::{Duration, Instant};
use tonic::Code;

fn boot(incarnation: &str, session_number: u64) -> Hello {
    let attributes = vec![Attribute { name: INCARNATION.into(), value: Some(incarnation.into()) }];
    Hello { attributes, ..hello(session_number) }
}

fn holder(world: &World) -> String {
    world.instance(A).expect("it is registered").attribute(INCARNATION).expect("it has one").to_owned()
}

async fn every_master_raises_an_alarm(world: &World) {
    let is_raised = || {
        let mut alarms = world.dispatchers.values().map(|dispatcher| dispatcher.alarms().concat());
        alarms.all(|alarms| alarms.contains(&A.to_string())).then_some(())
    };
    until("every master has the alarm", is_raised).await;
}

#[tokio::test]
async fn a_clone_gets_no_session_from_any_master_while_the_original_is_connected() {
    let world = World::three().await;
    let web = world.definition(0).await;
    let mut original = world.agent(boot("original", 1)).await;
    for master in 1..=3 {
        let refusal = world.connect(master, boot("clone", 2_000_000)).await.err();
        assert_eq!(refusal.map(|status| status.code()), Some(Code::Unavailable), "master {master}");
    }
    world.start(1, &web, A).await;
    assert_eq!(original.set().await.assignments.len(), 1);
    assert_eq!(holder(&world), "original");
}

#[tokio::test]
async fn a_clone_is_refused_for_good_once_the_original_has_outlived_its_first_attempt() {
    let world = World::of(1, |config| config.lost_after = Duration::from_secs(4)).await;
    let mut original = world.agent(boot("original", 1)).await;
    let since = Instant::now();
    let mut clone = loop {
        original.beat(1).await;
        original.next().await.expect("the original keeps its session");
        if let Ok(answered) = world.connect(1, boot("clone", 2_000_000)).await {
            break answered;
        }
        assert!(since.elapsed() < PATIENCE, "the refusal never becomes final");
        // polls: an agent retries its hello.
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert!(matches!(clone.next().await, Some(master_message::Message::DuplicateAgent(_))));
    every_master_raises_an_alarm(&world).await;
}

#[tokio::test]
async fn a_rebooted_machine_is_admitted_when_its_previous_boot_is_lost() {
    let world = World::of(1, |config| config.lost_after = Duration::from_millis(400)).await;
    // A machine that loses power leaves its connection open.
    let mut before = world.agent(boot("before", 1)).await;
    let since = Instant::now();
    let mut after = loop {
        if let Ok(admitted) = world.connect(1, boot("after", 1_000_000)).await {
            break admitted;
        }
        assert!(since.elapsed() < PATIENCE, "it is never admitted");
        // polls: an agent retries its hello.
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    after.welcome().await;
    before.goodbye().await;
    assert_eq!(holder(&world), "after");
    assert!(world.dispatchers[&1].alarms().is_empty());
}

#[tokio::test]
async fn of_two_agents_that_claim_a_lost_instance_at_once_one_is_admitted() {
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
    };
    accept(world.replica(), Command::RegisterInstance(register)).await;
    let lose = Command::SetInstancesConnected(SetInstancesConnected { changes: vec![(A, false)] });
    accept(world.replica(), lose).await;
    let (one, other) =
        tokio::join!(world.connect(2, boot("one", 1_000_000)), world.connect(3, boot("other", 1_000_000)));
    assert!(one.is_ok() != other.is_ok(), "admitted: {} and {}", one.is_ok(), other.is_ok());
}

#[tokio::test]
async fn an_agent_that_knows_it_is_a_copy_only_raises_an_alarm() {
    let world = World::three().await;
    let _original = world.agent(boot("original", 1)).await;
    let follower = world.masters.followers().await[0];
    let mut copy =
        world.connect(follower, Hello { is_copy: true, resources: None, ..hello(0) }).await.unwrap();
    assert!(matches!(copy.next().await, Some(master_message::Message::DuplicateAgent(_))));
    every_master_raises_an_alarm(&world).await;
}
