//! Guarantees of a three-node cluster under crashes and restarts.

use crate::fixture::{Cluster, TIMEOUT};
use barque_consensus::{PAYLOAD_BYTES_MAX, ProposeError, ReadError, Role};
use barque_test_support::wait;
use bytes::Bytes;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn write_via_any_node_is_replicated_and_readable_locally() {
    let cluster = Cluster::with_stable_leader(3).await;
    let mut last_index = 0;
    for round in 0..5 {
        for (id, member) in &cluster.members {
            let line = format!("round {round} by {id}");
            let proposed = member.propose(&line).await.expect("proposal applies");
            assert!(proposed.index > last_index, "indexes should increase");
            assert_eq!(
                member.lines().len(),
                proposed.outcome,
                "the outcome should come from the local state machine"
            );
            assert_eq!(member.lines().last(), Some(&line), "the proposer should read its own write");
            last_index = proposed.index;
        }
    }
    assert_eq!(cluster.members[&3].lines().len(), 15);
    cluster.wait_for_convergence(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_writes_apply_exactly_once() {
    let cluster = Cluster::with_stable_leader(3).await;
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..48_u64 {
        let consensus = cluster.members[&(writer % 3 + 1)].consensus.clone();
        writers.spawn(async move {
            for number in 0..10 {
                let payload = Bytes::from(format!("{writer}-{number}"));
                consensus.propose(payload, TIMEOUT).await.expect("proposal applies");
            }
        });
    }
    writers.join_all().await;
    let index =
        cluster.members[&1].consensus.read_barrier(TIMEOUT).await.expect("the leader confirms the read");
    assert!(index >= 480);
    let mut lines = cluster.members[&1].lines();
    assert_eq!(lines.len(), 480);
    cluster.wait_for_convergence(1).await;
    lines.sort();
    lines.dedup();
    assert_eq!(lines.len(), 480, "each write should be applied exactly once");
}

#[tokio::test(flavor = "multi_thread")]
async fn read_barrier_sees_writes_from_other_nodes() {
    let cluster = Cluster::with_stable_leader(3).await;
    for round in 0..20 {
        let writer = round % 3 + 1;
        let reader = (round + 1) % 3 + 1;
        let line = format!("line {round}");
        let written = cluster.members[&writer].propose(&line).await.expect("proposal applies");
        let member = &cluster.members[&reader];
        let index = member.consensus.read_barrier(TIMEOUT).await.expect("the leader confirms the read");
        assert!(index >= written.index);
        assert_eq!(member.lines().last(), Some(&line), "node {reader} reads what node {writer} wrote");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_crash_loses_no_acknowledged_write() {
    let mut cluster = Cluster::bootstrap(3).await;
    let first = cluster.leader().await;
    for number in 0..20 {
        cluster.members[&first].propose(&format!("before {number}")).await.expect("proposal applies");
    }
    cluster.crash(first).await;
    let survivor = *cluster.members.keys().next().expect("two nodes remain");
    let after = cluster.members[&survivor].propose("after").await.expect("the survivors elect a leader");
    assert_eq!(after.outcome, 21, "all acknowledged writes should precede it");
    assert_ne!(cluster.leader().await, first);
    cluster.start(first).await;
    cluster.wait_for_convergence(survivor).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_quorum_becomes_unready() {
    let mut cluster = Cluster::bootstrap(3).await;
    for keeps_leader in [true, false] {
        cluster
            .wait_until("all nodes are ready", |members| {
                members.values().all(|member| member.consensus.is_ready()).then_some(())
            })
            .await;
        let survivor = if keeps_leader { cluster.leader().await } else { cluster.follower().await };
        let mut ready = cluster.members[&survivor].consensus.watch_ready();
        let others: Vec<u64> = (1..=3).filter(|id| *id != survivor).collect();
        for id in &others {
            cluster.crash(*id).await;
        }
        let unready = tokio::time::timeout(TIMEOUT, ready.wait_for(|is_ready| !is_ready)).await.is_ok();
        assert!(unready, "node {survivor} should become unready");
        for id in others {
            cluster.start(id).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_apply_exactly_once_across_leader_change() {
    let mut cluster = Cluster::bootstrap(3).await;
    let leader = cluster.leader().await;
    let survivors: Vec<u64> = cluster.members.keys().copied().filter(|id| *id != leader).collect();
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..8_u64 {
        let consensus =
            cluster.members[&survivors[usize::try_from(writer).expect("small") % 2]].consensus.clone();
        writers.spawn(async move {
            for number in 0..30 {
                let payload = Bytes::from(format!("{writer}-{number}"));
                consensus
                    .propose(payload, TIMEOUT)
                    .await
                    .expect("proposal applies under the old or the new leader");
            }
        });
    }
    cluster
        .wait_until("some writes are applied", |members| (members[&leader].lines().len() > 40).then_some(()))
        .await;
    cluster.crash(leader).await;
    writers.join_all().await;
    cluster.members[&survivors[0]]
        .consensus
        .read_barrier(TIMEOUT)
        .await
        .expect("the leader confirms the read");
    let mut lines = cluster.members[&survivors[0]].lines();
    assert_eq!(lines.len(), 240);
    lines.sort();
    lines.dedup();
    assert_eq!(lines.len(), 240, "no write should be applied twice");
    cluster.wait_for_convergence(survivors[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_recovers_after_full_restart() {
    let mut cluster = Cluster::bootstrap(3).await;
    for number in 0..25 {
        cluster.members[&1].propose(&format!("line {number}")).await.expect("proposal applies");
    }
    let lines = cluster.members[&1].lines();
    for id in 1..=3 {
        cluster.crash(id).await;
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    cluster.leader().await;
    cluster.members[&2].consensus.read_barrier(TIMEOUT).await.expect("the leader confirms the read");
    assert_eq!(cluster.members[&2].lines(), lines);
    let next = cluster.members[&3].propose("next").await.expect("proposal applies");
    assert_eq!(next.outcome, 26);
    cluster.wait_for_convergence(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_loses_lease_and_serves_nothing() {
    let mut cluster = Cluster::bootstrap(3).await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = cluster.members.keys().copied().filter(|id| *id != leader).collect();
    for id in others {
        cluster.crash(id).await;
    }
    let isolated = &cluster.members[&leader].consensus;
    wait::until_some("the lease expires", || isolated.leader_token().is_none().then_some(())).await;
    let read = isolated.read_barrier(Duration::from_millis(300)).await;
    assert_eq!(read, Err(ReadError::NoLeader));
    let written = isolated.propose(Bytes::from("x"), Duration::from_millis(300)).await;
    assert!(matches!(written, Err(ProposeError::NoLeader | ProposeError::OutcomeUnknown)), "{written:?}");
    assert_eq!(isolated.leader_token(), None, "the lease should not be renewed without a quorum");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_proposal_with_former_leader_token() {
    let cluster = Cluster::with_stable_leader(3).await;
    let former = cluster.leader().await;
    let consensus = &cluster.members[&former].consensus;
    let token = consensus.leader_token().expect("the node is the leader");
    consensus
        .propose_under(&token, Bytes::from("in time"), TIMEOUT)
        .await
        .expect("the node is still the leader");
    consensus.transfer_leadership(None).await.expect("another node takes over");
    let late = consensus.propose_under(&token, Bytes::from("too late"), TIMEOUT).await;
    assert_eq!(late, Err(ProposeError::NoLeader));
    cluster.members[&former]
        .propose("unrestricted")
        .await
        .expect("the next leader accepts an unrestricted proposal");
    assert_eq!(cluster.members[&former].lines(), ["in time", "unrestricted"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_shutdown_transfers_leadership() {
    let mut cluster = Cluster::bootstrap(3).await;
    let first = cluster.leader().await;
    let term = cluster.members[&first].status().term;
    cluster.stop(first).await;
    for member in cluster.members.values() {
        assert_ne!(
            member.consensus.leader(),
            Some(first),
            "leadership should move before the shutdown completes"
        );
    }
    let next = cluster.leader().await;
    assert!(cluster.members[&next].status().term > term);
}

#[tokio::test(flavor = "multi_thread")]
async fn state_machine_error_halts_node_with_reason() {
    let cluster = Cluster::bootstrap(3).await;
    let follower = cluster.follower().await;
    let leader = cluster.leader().await;
    cluster.members[&leader].propose(&format!("halt {follower}")).await.expect("the other nodes apply it");
    let halted = &cluster.members[&follower].consensus;
    assert_eq!(halted.halted().await.reason, "halt requested");
    assert_eq!(halted.status().role, Role::Halted);
    let result = halted.propose(Bytes::from("x"), TIMEOUT).await;
    assert!(matches!(result, Err(ProposeError::Halted(halt)) if halt.reason == "halt requested"));
    cluster.members[&leader].propose("after the halt").await.expect("two nodes form a quorum");
}

#[tokio::test(flavor = "multi_thread")]
async fn enforces_payload_size_limit() {
    let cluster = Cluster::with_stable_leader(3).await;
    let follower = &cluster.members[&cluster.follower().await].consensus;
    let result = follower.propose(Bytes::from(vec![b'x'; PAYLOAD_BYTES_MAX + 1]), TIMEOUT).await;
    assert!(matches!(result, Err(ProposeError::TooLarge { limit_bytes: PAYLOAD_BYTES_MAX, .. })));
    follower.propose(Bytes::from(vec![b'x'; PAYLOAD_BYTES_MAX]), TIMEOUT).await.expect("proposal applies");
    cluster.wait_for_convergence(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_cluster_works() {
    let mut cluster = Cluster::bootstrap(1).await;
    cluster.members[&1].propose("alone").await.expect("proposal applies");
    assert!(cluster.members[&1].consensus.leader_token().is_some_and(|token| token.is_valid()));
    cluster.stop(1).await;
    cluster.start(1).await;
    let next = cluster.members[&1].propose("again").await.expect("proposal applies");
    assert_eq!(next.outcome, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_releases_directory_while_handles_exist() {
    let mut cluster = Cluster::bootstrap(3).await;
    let held = cluster.members[&2].consensus.clone();
    cluster.stop(2).await;
    cluster.start(2).await;
    cluster.members[&2].propose("again").await.expect("proposal applies");
    let result = held.propose(Bytes::from("x"), TIMEOUT).await;
    assert!(matches!(result, Err(ProposeError::Halted(_))), "{result:?}");
}

/// If a follower cancelled each forwarding call once it had applied the entry, the leader's HTTP/2 reset
/// flood protection would close the connection, and the calls in flight would wait for their deadline.
#[tokio::test(flavor = "multi_thread")]
async fn burst_via_follower_keeps_connection() {
    let cluster = Cluster::with_stable_leader(3).await;
    let follower = cluster.follower().await;
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..64_u64 {
        let consensus = cluster.members[&follower].consensus.clone();
        writers.spawn(async move {
            for number in 0..40 {
                consensus.propose(Bytes::from(format!("{writer}-{number}")), TIMEOUT).await.expect("applied");
            }
        });
    }
    writers.join_all().await;
    assert_eq!(cluster.members[&follower].lines().len(), 64 * 40);
}
