//! What three masters promise while some of them come and go.

use crate::fixture::{Cluster, PATIENCE};
use barque_consensus::{PAYLOAD_BYTES_MAX, ProposeError, ReadError, Role};
use bytes::Bytes;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn a_write_through_any_node_is_applied_on_all_and_readable_where_it_was_asked() {
    let cluster = Cluster::founded(3).await;
    let mut last_index = 0;
    for round in 0..5 {
        for (id, member) in &cluster.members {
            let line = format!("round {round} by {id}");
            let proposed = member.propose(&line).await.expect("it is applied");
            assert!(proposed.index > last_index, "indexes grow");
            assert_eq!(member.lines().len(), proposed.outcome, "the outcome is this node's own");
            assert_eq!(member.lines().last(), Some(&line), "whoever learns an outcome can read it");
            last_index = proposed.index;
        }
    }
    assert_eq!(cluster.members[&3].lines().len(), 15);
    cluster.converged(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_writers_at_once_lose_nothing_and_repeat_nothing() {
    let cluster = Cluster::founded(3).await;
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..48_u64 {
        let consensus = cluster.members[&(writer % 3 + 1)].consensus.clone();
        writers.spawn(async move {
            for number in 0..10 {
                let payload = Bytes::from(format!("{writer}-{number}"));
                consensus.propose(payload, PATIENCE).await.expect("it is applied");
            }
        });
    }
    writers.join_all().await;
    let index = cluster.members[&1].consensus.read_barrier(PATIENCE).await.expect("a leader");
    assert!(index >= 480);
    let mut lines = cluster.members[&1].lines();
    assert_eq!(lines.len(), 480);
    cluster.converged(1).await;
    lines.sort();
    lines.dedup();
    assert_eq!(lines.len(), 480, "each exactly once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_reads_what_was_acknowledged_elsewhere() {
    let cluster = Cluster::founded(3).await;
    for round in 0..20 {
        let (writer, reader) = (round % 3 + 1, (round + 1) % 3 + 1);
        let line = format!("line {round}");
        let written = cluster.members[&writer].propose(&line).await.expect("it is applied");
        let member = &cluster.members[&reader];
        let index = member.consensus.read_barrier(PATIENCE).await.expect("a leader confirms");
        assert!(index >= written.index);
        assert_eq!(member.lines().last(), Some(&line), "node {reader} reads what node {writer} wrote");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crashed_leader_takes_no_acknowledged_write_with_it() {
    let mut cluster = Cluster::founded(3).await;
    let first = cluster.leader().await;
    for number in 0..20 {
        cluster.members[&first].propose(&format!("before {number}")).await.expect("it is applied");
    }
    cluster.crash(first).await;
    let survivor = *cluster.members.keys().next().expect("two nodes");
    let after = cluster.members[&survivor].propose("after").await.expect("the survivors elect a leader");
    assert_eq!(after.outcome, 21, "all acknowledged writes come before it");
    assert_ne!(cluster.leader().await, first);
    cluster.start(first).await;
    cluster.converged(survivor).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_quorum_is_unready_although_it_knows_a_leader() {
    let mut cluster = Cluster::founded(3).await;
    for keeps_leader in [true, false] {
        cluster
            .until("all are ready", |all| all.values().all(|one| one.consensus.is_ready()).then_some(()))
            .await;
        let survivor = if keeps_leader { cluster.leader().await } else { cluster.follower().await };
        let mut ready = cluster.members[&survivor].consensus.watch_ready();
        let others: Vec<u64> = (1..=3).filter(|id| *id != survivor).collect();
        for id in &others {
            cluster.crash(*id).await;
        }
        let unready = tokio::time::timeout(PATIENCE, ready.wait_for(|is_ready| !is_ready)).await.is_ok();
        assert!(unready, "node {survivor} stays ready");
        for id in others {
            cluster.start(id).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_under_a_changing_leader_are_applied_exactly_once() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let survivors: Vec<u64> = cluster.members.keys().copied().filter(|id| *id != leader).collect();
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..8_u64 {
        let consensus =
            cluster.members[&survivors[usize::try_from(writer).expect("small") % 2]].consensus.clone();
        writers.spawn(async move {
            for number in 0..30 {
                let payload = Bytes::from(format!("{writer}-{number}"));
                consensus.propose(payload, PATIENCE).await.expect("it is applied, by one leader or the next");
            }
        });
    }
    cluster.until("some are written", |members| (members[&leader].lines().len() > 40).then_some(())).await;
    cluster.crash(leader).await;
    writers.join_all().await;
    cluster.members[&survivors[0]].consensus.read_barrier(PATIENCE).await.expect("a leader");
    let mut lines = cluster.members[&survivors[0]].lines();
    assert_eq!(lines.len(), 240);
    lines.sort();
    lines.dedup();
    assert_eq!(lines.len(), 240, "none twice");
    cluster.converged(survivors[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_restart_from_disk_and_go_on() {
    let mut cluster = Cluster::founded(3).await;
    for number in 0..25 {
        cluster.members[&1].propose(&format!("line {number}")).await.expect("it is applied");
    }
    let lines = cluster.members[&1].lines();
    for id in 1..=3 {
        cluster.crash(id).await;
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    cluster.leader().await;
    cluster.members[&2].consensus.read_barrier(PATIENCE).await.expect("a leader confirms");
    assert_eq!(cluster.members[&2].lines(), lines);
    let next = cluster.members[&3].propose("next").await.expect("it is applied");
    assert_eq!(next.outcome, 26);
    cluster.converged(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_leader_loses_its_token_and_confirms_nothing() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = cluster.members.keys().copied().filter(|id| *id != leader).collect();
    for id in others {
        cluster.crash(id).await;
    }
    let isolated = &cluster.members[&leader].consensus;
    crate::fixture::until("the token lapses", || isolated.leader_token().is_none().then_some(())).await;
    let read = isolated.read_barrier(Duration::from_millis(300)).await;
    assert_eq!(read, Err(ReadError::NoLeader));
    let written = isolated.propose(Bytes::from("x"), Duration::from_millis(300)).await;
    assert!(matches!(written, Err(ProposeError::NoLeader | ProposeError::OutcomeUnknown)), "{written:?}");
    assert_eq!(isolated.leader_token(), None, "it does not come back by itself");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_former_leader_decided_is_not_proposed_under_the_next() {
    let cluster = Cluster::founded(3).await;
    let former = cluster.leader().await;
    let consensus = &cluster.members[&former].consensus;
    let token = consensus.leader_token().expect("it leads");
    consensus.propose_under(&token, Bytes::from("in time"), PATIENCE).await.expect("it still leads");
    consensus.transfer_leadership(None).await.expect("another one takes over");
    let late = consensus.propose_under(&token, Bytes::from("too late"), PATIENCE).await;
    assert_eq!(late, Err(ProposeError::NoLeader));
    cluster.members[&former].propose("by anybody").await.expect("the next leader takes it");
    assert_eq!(cluster.members[&former].lines(), ["in time", "by anybody"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_graceful_shutdown_hands_leadership_over() {
    let mut cluster = Cluster::founded(3).await;
    let first = cluster.leader().await;
    let term = cluster.members[&first].status().term;
    cluster.stop(first).await;
    for member in cluster.members.values() {
        assert_ne!(member.consensus.leader(), Some(first), "the others know a new leader when it ends");
    }
    let next = cluster.leader().await;
    assert!(cluster.members[&next].status().term > term);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_state_machine_refuses_halts_and_says_why() {
    let cluster = Cluster::founded(3).await;
    let follower = cluster.follower().await;
    let leader = cluster.leader().await;
    cluster.members[&leader].propose(&format!("halt {follower}")).await.expect("the others apply it");
    let halted = &cluster.members[&follower].consensus;
    assert_eq!(halted.halted().await.reason, "told to halt");
    assert_eq!(halted.status().role, Role::Halted);
    let refused = halted.propose(Bytes::from("x"), PATIENCE).await;
    assert!(matches!(refused, Err(ProposeError::Halted(halt)) if halt.reason == "told to halt"));
    cluster.members[&leader].propose("the others go on").await.expect("two are a majority");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_payload_is_refused_and_the_largest_possible_is_not() {
    let cluster = Cluster::founded(3).await;
    let follower = &cluster.members[&cluster.follower().await].consensus;
    let refused = follower.propose(Bytes::from(vec![b'x'; PAYLOAD_BYTES_MAX + 1]), PATIENCE).await;
    assert!(matches!(refused, Err(ProposeError::TooLarge { limit_bytes: PAYLOAD_BYTES_MAX, .. })));
    follower.propose(Bytes::from(vec![b'x'; PAYLOAD_BYTES_MAX]), PATIENCE).await.expect("it is applied");
    cluster.converged(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_is_a_cluster_too() {
    let mut cluster = Cluster::founded(1).await;
    cluster.members[&1].propose("alone").await.expect("it is applied");
    assert!(cluster.members[&1].consensus.leader_token().is_some_and(|token| token.holds()));
    cluster.stop(1).await;
    cluster.start(1).await;
    let next = cluster.members[&1].propose("again").await.expect("it is applied");
    assert_eq!(next.outcome, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_shut_down_frees_its_directory_though_handles_are_held() {
    let mut cluster = Cluster::founded(3).await;
    let held = cluster.members[&2].consensus.clone();
    cluster.stop(2).await;
    cluster.start(2).await;
    cluster.members[&2].propose("again").await.expect("it is applied");
    let refused = held.propose(Bytes::from("x"), PATIENCE).await;
    assert!(matches!(refused, Err(ProposeError::Halted(_))), "{refused:?}");
}

/// A follower that gave up each call as soon as it had the outcome from its own apply was cut off by the leader's
/// HTTP/2 as an abuser: the calls in flight were lost, and waited for their deadline.
#[tokio::test(flavor = "multi_thread")]
async fn a_burst_through_a_follower_loses_no_connection() {
    let cluster = Cluster::founded(3).await;
    let follower = cluster.follower().await;
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..64_u64 {
        let consensus = cluster.members[&follower].consensus.clone();
        writers.spawn(async move {
            for number in 0..40 {
                consensus
                    .propose(Bytes::from(format!("{writer}-{number}")), PATIENCE)
                    .await
                    .expect("applied");
            }
        });
    }
    writers.join_all().await;
    assert_eq!(cluster.members[&follower].lines().len(), 64 * 40);
}
