//! Membership changes and leadership transfers.

use crate::fixture::{Cluster, Journal, TIMEOUT};
use barque_consensus::{Consensus, ConsensusConfig, MembershipError, Node};
use futures::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

fn small_log(config: &mut ConsensusConfig) {
    config.snapshots.log_bytes_min = 25 << 10;
    config.snapshots.log_entries_kept_max = Some(10);
}

async fn write(cluster: &Cluster, via: u64, count: usize) {
    for number in 0..count {
        cluster.members[&via].propose(&format!("line {number}")).await.expect("proposal applies");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_node_catches_up_by_snapshot_and_becomes_voter() {
    let mut cluster = Cluster::bootstrap_with(3, small_log).await;
    write(&cluster, 1, 200).await;
    let purged = cluster
        .wait_until("the log is purged", |members| {
            members
                .values()
                .map(|member| member.status().purged_index)
                .min()
                .flatten()
                .filter(|index| *index > 50)
        })
        .await;
    let node = cluster.start(4).await.node.clone();
    // The leader executes the change, whichever node receives the request.
    let requester = cluster.members[&1].consensus.clone();
    requester.add_learner(4, &node).await.expect("the learner catches up");
    cluster.wait_for_convergence(1).await;
    let status = cluster.members[&4].status();
    assert!(
        status.snapshot_index >= Some(purged),
        "the purged entries should arrive as a snapshot: {status:?}"
    );
    assert_eq!(requester.status().learners, BTreeSet::from([4]));
    requester.add_learner(4, &node).await.expect("adding a learner is idempotent");

    requester.promote(4).await.expect("the learner is promoted");
    cluster
        .wait_until("all nodes see four voters", |members| {
            members.values().all(|member| member.status().voters.len() == 4).then_some(())
        })
        .await;
    let via_new_voter = cluster.members[&4].propose("new").await.expect("proposal applies");
    assert_eq!(via_new_voter.outcome, 201);

    requester.remove(4).await.expect("the member is removed");
    requester.remove(4).await.expect("removal is idempotent");
    cluster.crash(4).await;
    cluster
        .wait_until("all nodes see the removal", |members| {
            members.values().all(|member| !member.status().members.contains_key(&4)).then_some(())
        })
        .await;
    write(&cluster, 2, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replaces_lost_voter_in_one_step() {
    let mut cluster = Cluster::bootstrap(3).await;
    write(&cluster, 1, 10).await;
    let lost = cluster.follower().await;
    cluster.crash(lost).await;
    let node = cluster.start(7).await.node.clone();
    let requester = cluster.members
        [&cluster.members.keys().copied().find(|id| *id != 7).expect("two old nodes remain")]
        .consensus
        .clone();
    requester.replace(lost, 7, &node).await.expect("two of three voters form a quorum");
    let expected: BTreeSet<u64> = cluster.members.keys().copied().collect();
    cluster
        .wait_until("all nodes see the new voters", |members| {
            members.values().all(|member| member.status().voters == expected).then_some(())
        })
        .await;
    assert!(!requester.status().members.contains_key(&lost));
    cluster.members[&7].propose("by the new one").await.expect("proposal applies");
    cluster.wait_for_convergence(7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replacement_can_have_address_of_replaced_voter() {
    let mut cluster = Cluster::bootstrap(3).await;
    let leader = cluster.leader().await;
    let lost = cluster.follower().await;
    write(&cluster, leader, 3).await;
    cluster.crash(lost).await;
    cluster.nodes.insert(7, cluster.nodes[&lost].clone());
    let node = cluster.start(7).await.node.clone();
    let requester = cluster.members[&leader].consensus.clone();
    let rejected = requester.add_learner(7, &node).await.expect_err("the address is in use").to_string();
    assert!(rejected.contains(&format!("barque master replace --old master-{lost} master-7")), "{rejected}");
    let other = 6 - leader - lost;
    requester.replace(other, 7, &node).await.expect_err("the address belongs to a third member");

    requester.replace(lost, 7, &node).await.expect("the new node takes over the address");
    cluster.stop(other).await;
    cluster.members[&7].propose("with the new vote").await.expect("the new node is part of the quorum");
    assert!(!requester.status().members.contains_key(&lost));
}

#[tokio::test(flavor = "multi_thread")]
async fn seven_voters_tolerate_three_failures() {
    let mut cluster = Cluster::bootstrap(7).await;
    write(&cluster, 1, 3).await;
    for _ in 0..3 {
        let leader = cluster.leader().await;
        cluster.crash(leader).await;
    }
    let survivor = cluster.leader().await;
    let written = cluster.members[&survivor]
        .propose("by four of seven")
        .await
        .expect("four of seven voters form a quorum");
    assert_eq!(written.outcome, 4, "no write should be lost");
    cluster.wait_for_convergence(survivor).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_can_be_removed() {
    let mut cluster = Cluster::bootstrap(3).await;
    let leader = cluster.leader().await;
    let requester = cluster.follower().await;
    cluster.members[&requester].consensus.remove(leader).await.expect("the leader is removed");
    cluster.crash(leader).await;
    assert_ne!(cluster.leader().await, leader);
    write(&cluster, requester, 1).await;
    assert_eq!(cluster.members[&requester].status().voters.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_leader_defers_duplicate_request_to_successor() {
    let mut cluster = Cluster::bootstrap(3).await;
    let leader = cluster.leader().await;
    let requester = cluster.follower().await;
    let node = cluster.start(7).await.node.clone();
    // The second request runs when the leader is no longer a member but has not yet transferred leadership.
    let replace = || cluster.members[&requester].consensus.replace(leader, 7, &node);
    tokio::try_join!(replace(), replace()).expect("the leader is replaced");
    write(&cluster, requester, 1).await;
    assert_eq!(cluster.members[&leader].consensus.halted().now_or_never().map(|halt| halt.reason), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn transfers_leadership_to_requested_node() {
    let cluster = Cluster::with_stable_leader(3).await;
    for target in [2, 3, 1, 1] {
        let requester = &cluster.members[&(target % 3 + 1)].consensus;
        requester.transfer_leadership(Some(target)).await.expect("leadership moves to the target");
        assert_eq!(cluster.leader().await, target);
        write(&cluster, target % 3 + 1, 1).await;
    }
    let leader = cluster.leader().await;
    cluster.members[&1].consensus.transfer_leadership(None).await.expect("leadership moves to another voter");
    assert_ne!(cluster.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_invalid_changes_with_reason() {
    let cluster = Cluster::with_stable_leader(3).await;
    let requester = &cluster.members[&cluster.follower().await].consensus;
    let node = |addr: &str| Node { raft_addr: addr.to_owned(), ..Node::default() };
    let taken = cluster.members[&1].node.raft_addr.clone();
    let results = [
        requester.promote(9).await,
        requester.transfer_leadership(Some(9)).await,
        requester.add_learner(9, &node("")).await,
        requester.add_learner(9, &node(&taken)).await,
        requester.add_learner(1, &node("127.0.0.1:1")).await,
        requester.replace(8, 9, &node("127.0.0.1:1")).await,
        requester.replace(1, 1, &node("127.0.0.1:1")).await,
    ];
    let causes = [
        "is not a member",
        "is not a voter",
        "has no Raft address",
        "already has the Raft address",
        "with different settings",
        "is not a voter",
        "cannot replace itself",
    ];
    for (result, cause) in results.into_iter().zip(causes) {
        let Err(MembershipError::Rejected(reason)) = result else {
            panic!("expected a rejection: {result:?}")
        };
        assert!(reason.contains(cause), "{reason}");
    }
    assert_eq!(requester.status().members.len(), 3, "the membership should be unchanged");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_node_of_foreign_cluster() {
    let cluster = Cluster::with_stable_leader(3).await;
    let leader = cluster.leader().await;
    let before = cluster.members[&leader].status();

    // A node of another cluster lists two nodes of this cluster as its peers.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds a port");
    let own = Node { raft_addr: listener.local_addr().expect("bound").to_string(), ..Node::default() };
    let config =
        ConsensusConfig::new(1, own.clone(), cluster.dir.path().join("foreign"), "another".to_owned());
    let foreign = Consensus::start(config, Journal::default()).await.expect("the node starts");
    foreign.serve(listener).expect("the Raft port is served");
    let members = BTreeMap::from([
        (1, own),
        (2, cluster.members[&2].node.clone()),
        (3, cluster.members[&3].node.clone()),
    ]);
    foreign.initialize(members).await.expect("initialization does not wait for peers");
    let written = foreign.propose("x".into(), Duration::from_secs(1)).await;
    assert!(written.is_err(), "the foreign node should get no votes");
    assert_eq!(foreign.leader(), None);
    assert_eq!(
        cluster.members[&leader].status().term,
        before.term,
        "the foreign node should not cause an election"
    );
    foreign.shutdown().await;
    cluster.members[&2].propose("ours").await.expect("proposal applies");
    assert_eq!(cluster.members[&2].lines(), ["ours"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_follower_receives_snapshot() {
    let mut cluster = Cluster::bootstrap_with(3, small_log).await;
    let lagging = cluster.follower().await;
    let via = cluster.leader().await;
    write(&cluster, via, 5).await;
    cluster.crash(lagging).await;
    write(&cluster, via, 200).await;
    cluster
        .wait_until("the log is purged", |members| {
            members[&via].status().purged_index.filter(|index| *index > 100)
        })
        .await;
    cluster.start(lagging).await;
    cluster.members[&lagging].consensus.read_barrier(TIMEOUT).await.expect("the follower catches up");
    cluster.wait_for_convergence(via).await;
    // The installed snapshot survives a restart.
    cluster.crash(lagging).await;
    cluster.start(lagging).await;
    cluster.members[&lagging].consensus.read_barrier(TIMEOUT).await.expect("the follower catches up");
    cluster.wait_for_convergence(via).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_changes_that_would_lose_quorum() {
    let mut cluster = Cluster::bootstrap(3).await;
    let leader = cluster.leader().await;
    let dead = cluster.follower().await;
    let live = 6 - leader - dead;
    let requester = cluster.members[&live].consensus.clone();
    let learner = cluster.start(4).await.node.clone();
    requester.add_learner(4, &learner).await.expect("the learner catches up");
    // The changes follow immediately, before the leader can detect either failure.
    cluster.stop(4).await;
    cluster.stop(dead).await;
    let (follower, own, promoted) =
        tokio::join!(requester.remove(live), requester.remove(leader), requester.promote(4));
    for result in [follower, own, promoted] {
        let Err(MembershipError::Rejected(reason)) = result else {
            panic!("expected a rejection: {result:?}")
        };
        assert!(reason.contains(&format!("master-{dead}")), "{reason}");
    }
    write(&cluster, live, 1).await;
    requester.remove(dead).await.expect("the dead voter can be removed");
    write(&cluster, live, 1).await;
}
