//! Tests with several masters.

use crate::world::{World, hello, scope};
use barque_codec::FEATURE_LEVEL;
use barque_dispatcher::{Dispatcher, DispatcherConfig};
use barque_model::{PastEvent, Timestamp};
use barque_proto::agent::v1::{Hello, TaskUsage, UsageReport, agent_message, master_message};
use barque_proto::peer::v1::{LivenessReport, LivenessReportResponse};
use barque_replica::PastEventSearch;
use barque_state::Command;
use barque_streams::Streams as _;
use barque_test_support::master::{Masters, accept, create_cluster};
use barque_test_support::wait::{self, TIMEOUT};
use prost::Message as _;
use std::time::Duration;

#[tokio::test]
async fn session_on_another_master_ends_older_one() {
    let world = World::three().await;
    let mut first = world.agent_at(1, hello(1)).await;
    let mut second = world.agent_at(2, hello(2)).await;
    assert_eq!(first.goodbye().await, (false, "another session took over".to_owned()));
    second.heartbeat_until_acknowledged(1).await;
}

#[tokio::test]
async fn notifies_agents_when_masters_change() {
    let world = World::three().await;
    let leader = world.masters.leader().await;
    let removed = world.other_than(leader);
    let mut agent = world.agent_at(leader, hello(1)).await;
    world.masters.running[&leader].consensus().remove(removed).await.unwrap();
    let mut remaining: Vec<String> = world
        .addresses
        .iter()
        .filter(|(id, _)| **id != removed)
        .map(|(_, address)| address.clone())
        .collect();
    remaining.sort();
    loop {
        match agent.next().await {
            Some(master_message::Message::Masters(masters)) if masters.grpc.len() == 2 => {
                let mut addresses = masters.grpc;
                addresses.sort();
                assert_eq!(addresses, remaining);
                return;
            }
            Some(master_message::Message::Masters(_)) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Writes enough entries for every master to pass a digest checkpoint.
async fn checkpoint(world: &World) {
    for number in 0..70 {
        accept(world.replica(), create_cluster(&format!("c-{number}"))).await;
    }
}

/// Sends a liveness report from master `from` and returns the leader's response.
async fn send_report(world: &World, from: u64, request: LivenessReport) -> LivenessReportResponse {
    let consensus = world.masters.running[&from].consensus();
    let response =
        consensus.send_to_leader(request.encode_to_vec().into(), TIMEOUT).await.expect("the leader responds");
    LivenessReportResponse::decode(response).expect("the response decodes")
}

#[tokio::test]
async fn leader_notifies_diverged_master() {
    let world = World::three().await;
    checkpoint(&world).await;
    let leader = world.masters.leader().await;
    let diverged = world.other_than(leader);
    let point = wait::until_some("a checkpoint", || world.masters.running[&leader].newest_checkpoint()).await;
    let report_digest = async |digest: u64| {
        let request = LivenessReport {
            node_id: diverged,
            digest_index: point.index,
            digest,
            ..LivenessReport::default()
        };
        send_report(&world, diverged, request).await
    };
    assert_eq!(
        report_digest(point.digest).await,
        LivenessReportResponse { leader: true, ..LivenessReportResponse::default() }
    );
    // The leader decides once the third master has matched its digest.
    wait::until_true("the diverged master is notified", async || {
        report_digest(point.digest ^ 1).await.diverged
    })
    .await;
    assert!(world.masters.running[&leader].propose("test", create_cluster("on")).await.is_ok());
}

#[tokio::test]
async fn diverged_leader_halts() {
    let world = World::three().await;
    let leader = world.masters.leader().await;
    let others: Vec<u64> = world.addresses.keys().copied().filter(|id| *id != leader).collect();
    for id in &others {
        world.dispatchers[id].shutdown().await;
    }
    // The followers have not reported a matching digest for the following entries.
    checkpoint(&world).await;
    let point = wait::until_some("a checkpoint", || world.masters.running[&leader].newest_checkpoint()).await;
    for node_id in others {
        let request = LivenessReport {
            node_id,
            sessions: Vec::new(),
            digest_index: point.index,
            digest: point.digest ^ 1,
            ..LivenessReport::default()
        };
        assert!(!send_report(&world, node_id, request).await.diverged);
    }
    let halted = world.masters.running[&leader].halted();
    let reason = tokio::time::timeout(TIMEOUT, halted).await.expect("the leader halts");
    assert!(reason.contains("differs from the majority's"), "{reason}");
}

#[tokio::test]
async fn any_master_lists_all_releases() {
    let world = World::three().await;
    let releases = world.dispatchers[&2].releases(true).await;
    let versions: Vec<(u64, &str)> =
        releases.iter().map(|release| (release.node_id, release.version.as_str())).collect();
    assert_eq!(versions, [1, 2, 3].map(|id| (id, env!("CARGO_PKG_VERSION"))));
    assert!(
        releases.iter().all(|release| release.sha256 == releases[0].sha256 && release.sha256.len() == 64)
    );
    assert_eq!(world.dispatchers[&1].releases(false).await[2].sha256, "");
}

#[tokio::test]
async fn master_halts_when_reported_diverged() {
    let masters = Masters::three().await;
    // The leader reports every master as diverged.
    let response =
        LivenessReportResponse { leader: true, diverged: true, ..LivenessReportResponse::default() };
    for replica in masters.running.values() {
        let response = response.encode_to_vec();
        replica.consensus().set_message_handler(move |_| response.clone().into());
    }
    let diverged = masters.followers().await[0];
    let config = DispatcherConfig::new(diverged, "test".to_owned(), scope());
    let dispatcher = Dispatcher::start(config, masters.running[&diverged].clone());
    let reason =
        tokio::time::timeout(TIMEOUT, masters.running[&diverged].halted()).await.expect("the master halts");
    assert!(reason.contains("differs from the majority's"), "{reason}");
    dispatcher.shutdown().await;
}

#[tokio::test]
async fn reports_liveness_while_client_threads_are_blocked() {
    let masters = Masters::three().await;
    let (sender, reports) = std::sync::mpsc::channel();
    for replica in masters.running.values() {
        let sender = sender.clone();
        replica.consensus().set_message_handler(move |_| {
            sender.send(()).expect("the test is receiving");
            LivenessReportResponse { leader: true, ..LivenessReportResponse::default() }
                .encode_to_vec()
                .into()
        });
    }
    let follower = masters.followers().await[0];
    let config = DispatcherConfig::new(follower, "test".to_owned(), scope())
        .with_heartbeat_timeout(Duration::from_secs(1));
    let dispatcher = Dispatcher::start(config, masters.running[&follower].clone());
    // Block the runtime's only thread.
    for _ in 0..5 {
        reports.recv_timeout(TIMEOUT).expect("the leader receives liveness reports");
    }
    dispatcher.shutdown().await;
}

#[tokio::test]
async fn any_master_collects_usage_from_all_agents() {
    let world = World::three().await;
    let mut agents = Vec::new();
    for number in [1_u8, 2] {
        let instance = format!("{number:032x}");
        let name = format!("machine-{number}");
        let agent = world.agent_at(number.into(), Hello { instance, name, ..hello(1) }).await;
        let task = TaskUsage { task: vec![number; 16].into(), containers: Vec::new() };
        agent.send(agent_message::Message::Usage(UsageReport { tasks: vec![task] })).await;
        agents.push(agent);
    }
    for (master, dispatcher) in &world.dispatchers {
        wait::until(&format!("master {master} has the usage of both tasks"), TIMEOUT, async || {
            let usages = dispatcher.usage().await.tasks;
            let mut tasks: Vec<u8> = usages.iter().filter_map(|usage| usage.task.first().copied()).collect();
            tasks.sort_unstable();
            if tasks == [1, 2] { Ok(()) } else { Err(format!("{tasks:?}")) }
        })
        .await;
    }
}

#[tokio::test]
async fn duplicate_agent_emits_event() {
    let world = World::one().await;
    accept(world.replica(), Command::RaiseFeatureLevel(*FEATURE_LEVEL.end())).await;
    let _first = world.agent(hello(7)).await;
    let _copy = world.agent(hello(7)).await;
    let events = wait::until("the event is archived", TIMEOUT, async || {
        let filter = Box::new(|event: &PastEvent| event.message.starts_with("duplicate agent for instance"));
        let search = PastEventSearch { since: Timestamp(0), before: None, count_max: 10, filter };
        let found = world.replica().archive().search_events(search).await.unwrap().events;
        if found.is_empty() { Err("no event") } else { Ok(found) }
    })
    .await;
    let [event] = events.as_slice() else { panic!("{events:?}") };
    assert_eq!(event.principal, "barque:autopilot");
}
