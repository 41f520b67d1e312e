//! Several masters.

use crate::fixture::{Masters, PATIENCE, accept, create_cluster, until};
use crate::world::{World, hello, scope};
use barque_codec::FEATURE_LEVEL;
use barque_dispatcher::{Dispatcher, DispatcherConfig};
use barque_model::{PastEvent, Timestamp};
use barque_proto::agent::v1::{Hello, TaskUsage, UsageReport, agent_message, master_message};
use barque_proto::peer::v1::{VouchRequest, VouchResponse};
use barque_replica::PastEventSearch;
use barque_state::Command;
use barque_streams::Streams as _;
use prost::Message as _;
use std::time::{Duration, Instant};

#[tokio::test]
async fn a_session_with_another_master_ends_the_older_one() {
    let world = World::three().await;
    let mut first = world.agent_at(1, hello(1)).await;
    let mut second = world.agent_at(2, hello(2)).await;
    assert_eq!(first.goodbye().await, (false, "another session took over".to_owned()));
    second.beat(1).await;
    assert!(matches!(second.next().await, Some(master_message::Message::HeartbeatAck(_))));
}

#[tokio::test]
async fn agents_are_told_when_the_masters_change() {
    let world = World::three().await;
    let leader = world.masters.leader().await;
    let gone = world.other_than(leader);
    let mut agent = world.agent_at(leader, hello(1)).await;
    world.masters.running[&leader].consensus().remove(gone).await.unwrap();
    let mut left: Vec<String> =
        world.addresses.iter().filter(|(id, _)| **id != gone).map(|(_, address)| address.clone()).collect();
    left.sort();
    loop {
        match agent.next().await {
            Some(master_message::Message::Masters(masters)) if masters.grpc.len() == 2 => {
                let mut told = masters.grpc;
                told.sort();
                assert_eq!(told, left);
                return;
            }
            Some(master_message::Message::Masters(_)) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Makes every master pass a checkpoint.
async fn checkpoint(world: &World) {
    for number in 0..70 {
        accept(world.replica(), create_cluster(&format!("c-{number}"))).await;
    }
}

/// What the leader answers to a vouch that comes from the master `from`.
async fn vouch(world: &World, from: u64, request: VouchRequest) -> VouchResponse {
    let consensus = world.masters.running[&from].consensus();
    let answer =
        consensus.tell_leader(request.encode_to_vec().into(), PATIENCE).await.expect("the leader answers");
    VouchResponse::decode(answer).expect("it is an answer to a vouch")
}

#[tokio::test]
async fn a_master_whose_state_is_the_odd_one_is_told_to_halt() {
    let world = World::three().await;
    checkpoint(&world).await;
    let leader = world.masters.leader().await;
    let odd = world.other_than(leader);
    let point = until("a checkpoint", || world.masters.running[&leader].newest_checkpoint()).await;
    let with = async |digest: u64| {
        let request =
            VouchRequest { node_id: odd, digest_index: point.index, digest, ..VouchRequest::default() };
        vouch(&world, odd, request).await
    };
    assert_eq!(with(point.digest).await, VouchResponse { leader: true, ..VouchResponse::default() });
    // As soon as the third master has agreed with the leader.
    let since = Instant::now();
    while !with(point.digest ^ 1).await.diverged {
        assert!(since.elapsed() < PATIENCE, "the odd one is never told");
    }
    assert!(world.masters.running[&leader].propose("test", create_cluster("on")).await.is_ok());
}

#[tokio::test]
async fn a_leader_that_the_others_contradict_halts_itself() {
    let world = World::three().await;
    let leader = world.masters.leader().await;
    let others: Vec<u64> = world.addresses.keys().copied().filter(|id| *id != leader).collect();
    for id in &others {
        world.dispatchers[id].shutdown().await;
    }
    // What follows, the others have not agreed with.
    checkpoint(&world).await;
    let point = until("a checkpoint", || world.masters.running[&leader].newest_checkpoint()).await;
    for node_id in others {
        let request = VouchRequest {
            node_id,
            sessions: Vec::new(),
            digest_index: point.index,
            digest: point.digest ^ 1,
            ..VouchRequest::default()
        };
        assert!(!vouch(&world, node_id, request).await.diverged);
    }
    let halted = world.masters.running[&leader].halted();
    let reason = tokio::time::timeout(PATIENCE, halted).await.expect("the leader halts");
    assert!(reason.contains("differs from the majority's"), "{reason}");
}

#[tokio::test]
async fn every_master_knows_of_which_release_all_are() {
    let world = World::three().await;
    let releases = world.dispatchers[&2].releases(true).await;
    let told: Vec<(u64, &str)> =
        releases.iter().map(|release| (release.node_id, release.version.as_str())).collect();
    assert_eq!(told, [1, 2, 3].map(|id| (id, env!("CARGO_PKG_VERSION"))));
    assert!(
        releases.iter().all(|release| release.sha256 == releases[0].sha256 && release.sha256.len() == 64)
    );
    assert_eq!(world.dispatchers[&1].releases(false).await[2].sha256, "");
}

#[tokio::test]
async fn a_master_that_is_told_that_it_is_the_odd_one_halts() {
    let masters = Masters::three().await;
    // The leader calls everybody odd.
    let accusation = VouchResponse { leader: true, diverged: true, ..VouchResponse::default() };
    for replica in masters.running.values() {
        let accusation = accusation.encode_to_vec();
        replica.consensus().listen(move |_| accusation.clone().into());
    }
    let odd = masters.followers().await[0];
    let config = DispatcherConfig::new(odd, "test".to_owned(), scope());
    let dispatcher = Dispatcher::start(config, masters.running[&odd].clone());
    let reason = tokio::time::timeout(PATIENCE, masters.running[&odd].halted()).await.expect("it halts");
    assert!(reason.contains("differs from the majority's"), "{reason}");
    dispatcher.shutdown().await;
}

#[tokio::test]
async fn who_is_alive_is_told_while_no_thread_serves_clients() {
    let masters = Masters::three().await;
    let (heard, vouches) = std::sync::mpsc::channel();
    for replica in masters.running.values() {
        let heard = heard.clone();
        replica.consensus().listen(move |_| {
            heard.send(()).expect("the test listens");
            VouchResponse { leader: true, ..VouchResponse::default() }.encode_to_vec().into()
        });
    }
    let follower = masters.followers().await[0];
    let config =
        DispatcherConfig::new(follower, "test".to_owned(), scope()).losing_after(Duration::from_secs(1));
    let dispatcher = Dispatcher::start(config, masters.running[&follower].clone());
    // The only thread of this runtime stands still here.
    for _ in 0..5 {
        vouches.recv_timeout(PATIENCE).expect("the leader hears of agents");
    }
    dispatcher.shutdown().await;
}

#[tokio::test]
async fn any_master_knows_what_containers_use_wherever_their_agents_are() {
    let world = World::three().await;
    let mut agents = Vec::new();
    for number in [1_u8, 2] {
        let (instance, name) = (format!("{number:032x}"), format!("machine-{number}"));
        let agent = world.agent_at(number.into(), Hello { instance, name, ..hello(1) }).await;
        let task = TaskUsage { task: vec![number; 16].into(), containers: Vec::new() };
        agent.say(agent_message::Message::Usage(UsageReport { tasks: vec![task] })).await;
        agents.push(agent);
    }
    for (master, dispatcher) in &world.dispatchers {
        let since = Instant::now();
        loop {
            let told = dispatcher.usage().await;
            let mut tasks: Vec<u8> = told.iter().filter_map(|usage| usage.task.first().copied()).collect();
            tasks.sort_unstable();
            if tasks == [1, 2] {
                break;
            }
            assert!(since.elapsed() < PATIENCE, "master {master} knows only {tasks:?}");
            // polls: what the agents have said.
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test]
async fn people_are_told_of_two_agents_that_speak_as_one_instance() {
    let world = World::one().await;
    accept(world.replica(), Command::RaiseFeatureLevel(*FEATURE_LEVEL.end())).await;
    let _first = world.agent(hello(7)).await;
    let _copy = world.agent(hello(7)).await;
    let began = Instant::now();
    loop {
        let wanted = Box::new(|event: &PastEvent| event.message.starts_with("duplicate agent for instance"));
        let search = PastEventSearch { since: Timestamp(0), before: None, count_max: 10, wanted };
        let found = world.replica().archive().search_events(search).await.unwrap().events;
        if let [told] = found.as_slice() {
            assert_eq!(told.principal, "barque:autopilot");
            return;
        }
        assert!(found.is_empty() && began.elapsed() < PATIENCE, "{found:?}");
        // polls: what happened is written in the background.
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
