//! Members come, catch up, vote, lead and go.

use crate::fixture::{Cluster, Journal, PATIENCE};
use barque_consensus::{Consensus, ConsensusConfig, MembershipError, Node};
use futures::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

fn small_log(config: &mut ConsensusConfig) {
    config.snapshot_every_entries = 50;
    config.log_entries_kept = 10;
}

async fn write(cluster: &Cluster, through: u64, count: usize) {
    for number in 0..count {
        cluster.members[&through].propose(&format!("line {number}")).await.expect("it is applied");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_catches_up_by_snapshot_and_becomes_a_voter() {
    let mut cluster = Cluster::founded_with(3, small_log).await;
    write(&cluster, 1, 200).await;
    let purged = cluster
        .until("the log is purged", |members| {
            members
                .values()
                .map(|member| member.status().purged_index)
                .min()
                .flatten()
                .filter(|index| *index > 50)
        })
        .await;
    let node = cluster.start(4).await.node.clone();
    // Asked of a follower, carried out by the leader.
    let asked = cluster.members[&1].consensus.clone();
    asked.add_learner(4, &node).await.expect("it catches up");
    cluster.converged(1).await;
    let status = cluster.members[&4].status();
    assert!(status.snapshot_index >= Some(purged), "the purged entries came as a snapshot: {status:?}");
    assert_eq!(asked.status().learners, BTreeSet::from([4]));
    asked.add_learner(4, &node).await.expect("adding it again changes nothing");

    asked.promote(4).await.expect("it has caught up");
    cluster
        .until("all see four voters", |members| {
            members.values().all(|member| member.status().voters.len() == 4).then_some(())
        })
        .await;
    let through_the_new = cluster.members[&4].propose("new").await.expect("it is applied");
    assert_eq!(through_the_new.outcome, 201);

    asked.remove(4).await.expect("it goes");
    asked.remove(4).await.expect("removing it again changes nothing");
    cluster.crash(4).await;
    cluster
        .until("it is gone", |members| {
            members.values().all(|member| !member.status().members.contains_key(&4)).then_some(())
        })
        .await;
    write(&cluster, 2, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_voter_is_replaced_in_one_step() {
    let mut cluster = Cluster::founded(3).await;
    write(&cluster, 1, 10).await;
    let lost = cluster.follower().await;
    cluster.crash(lost).await;
    let node = cluster.start(7).await.node.clone();
    let asked = cluster.members[&cluster.members.keys().copied().find(|id| *id != 7).expect("two left")]
        .consensus
        .clone();
    asked.replace(lost, 7, &node).await.expect("two of three are a majority");
    let expected: BTreeSet<u64> = cluster.members.keys().copied().collect();
    cluster
        .until("all see the new voters", |members| {
            members.values().all(|member| member.status().voters == expected).then_some(())
        })
        .await;
    assert!(!asked.status().members.contains_key(&lost));
    cluster.members[&7].propose("by the new one").await.expect("it is applied");
    cluster.converged(7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn seven_voters_survive_three_of_them() {
    let mut cluster = Cluster::founded(7).await;
    write(&cluster, 1, 3).await;
    for _ in 0..3 {
        let leader = cluster.leader().await;
        cluster.crash(leader).await;
    }
    let left = cluster.leader().await;
    let written = cluster.members[&left].propose("by four of seven").await.expect("they are a majority");
    assert_eq!(written.outcome, 4, "nothing is lost");
    cluster.converged(left).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_can_be_removed() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let asked = cluster.follower().await;
    cluster.members[&asked].consensus.remove(leader).await.expect("it goes");
    cluster.crash(leader).await;
    assert_ne!(cluster.leader().await, leader);
    write(&cluster, asked, 1).await;
    assert_eq!(cluster.members[&asked].status().voters.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_replaced_leaves_the_same_request_to_the_next() {
    let mut cluster = Cluster::founded(3).await;
    let (leader, asked) = (cluster.leader().await, cluster.follower().await);
    let node = cluster.start(7).await.node.clone();
    // The second one has its turn when the leader is no member any more, and has not handed over yet.
    let replace = || cluster.members[&asked].consensus.replace(leader, 7, &node);
    tokio::try_join!(replace(), replace()).expect("it is replaced");
    write(&cluster, asked, 1).await;
    assert_eq!(cluster.members[&leader].consensus.halted().now_or_never().map(|halt| halt.reason), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_moves_where_it_is_asked_to() {
    let cluster = Cluster::founded(3).await;
    for target in [2, 3, 1, 1] {
        let asked = &cluster.members[&(target % 3 + 1)].consensus;
        asked.transfer_leadership(Some(target)).await.expect("it moves");
        assert_eq!(cluster.leader().await, target);
        write(&cluster, target % 3 + 1, 1).await;
    }
    let leader = cluster.leader().await;
    cluster.members[&1].consensus.transfer_leadership(None).await.expect("it moves anywhere");
    assert_ne!(cluster.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_done_is_refused_with_the_reason() {
    let cluster = Cluster::founded(3).await;
    let asked = &cluster.members[&cluster.follower().await].consensus;
    let node = |addr: &str| Node { raft_addr: addr.to_owned(), ..Node::default() };
    let taken = cluster.members[&1].node.raft_addr.clone();
    let refusals = [
        asked.promote(9).await,
        asked.transfer_leadership(Some(9)).await,
        asked.add_learner(9, &node("")).await,
        asked.add_learner(9, &node(&taken)).await,
        asked.add_learner(1, &node("127.0.0.1:1")).await,
        asked.replace(8, 9, &node("127.0.0.1:1")).await,
        asked.replace(1, 1, &node("127.0.0.1:1")).await,
    ];
    for refusal in refusals {
        let Err(MembershipError::Refused(reason)) = refusal else { panic!("not refused: {refusal:?}") };
        assert!(reason.contains("node"), "{reason}");
    }
    assert_eq!(asked.status().members.len(), 3, "nothing was changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_cluster_is_refused() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let before = cluster.members[&leader].status();

    // A node of another cluster believes that two of ours are its peers.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let own = Node { raft_addr: listener.local_addr().expect("bound").to_string(), ..Node::default() };
    let config =
        ConsensusConfig::new(1, own.clone(), cluster.dir.path().join("foreign"), "another".to_owned());
    let foreign = Consensus::start(config, Journal::default()).await.expect("it starts");
    foreign.serve(listener).expect("the listener is good");
    let members = BTreeMap::from([
        (1, own),
        (2, cluster.members[&2].node.clone()),
        (3, cluster.members[&3].node.clone()),
    ]);
    foreign.initialize(members).await.expect("founding needs nobody else");
    let written = foreign.propose("x".into(), Duration::from_secs(1)).await;
    assert!(written.is_err(), "nobody votes for it");
    assert_eq!(foreign.leader(), None);
    assert_eq!(cluster.members[&leader].status().term, before.term, "and nobody is disturbed by it");
    foreign.shutdown().await;
    cluster.members[&2].propose("ours").await.expect("it is applied");
    assert_eq!(cluster.members[&2].lines(), ["ours"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_was_away_too_long_gets_a_snapshot() {
    let mut cluster = Cluster::founded_with(3, small_log).await;
    let away = cluster.follower().await;
    let through = cluster.leader().await;
    write(&cluster, through, 5).await;
    cluster.crash(away).await;
    write(&cluster, through, 200).await;
    cluster
        .until("the log is purged", |members| {
            members[&through].status().purged_index.filter(|index| *index > 100)
        })
        .await;
    cluster.start(away).await;
    cluster.members[&away].consensus.read_barrier(PATIENCE).await.expect("it catches up");
    cluster.converged(through).await;
    // What it got survives its own restart.
    cluster.crash(away).await;
    cluster.start(away).await;
    cluster.members[&away].consensus.read_barrier(PATIENCE).await.expect("it catches up");
    cluster.converged(through).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_leaves_the_responsive_voters_without_a_quorum() {
    let mut cluster = Cluster::founded(3).await;
    let (leader, dead) = (cluster.leader().await, cluster.follower().await);
    let live = 6 - leader - dead;
    let asked = cluster.members[&live].consensus.clone();
    let learner = cluster.start(4).await.node.clone();
    asked.add_learner(4, &learner).await.expect("it catches up");
    // No time passes in which the leader could notice either failure by itself.
    cluster.stop(4).await;
    cluster.stop(dead).await;
    let (follower, own, promoted) = tokio::join!(asked.remove(live), asked.remove(leader), asked.promote(4));
    for refusal in [follower, own, promoted] {
        let Err(MembershipError::Refused(reason)) = refusal else { panic!("not refused: {refusal:?}") };
        assert!(reason.contains(&format!("master-{dead}")), "{reason}");
    }
    write(&cluster, live, 1).await;
    asked.remove(dead).await.expect("the dead one can be removed");
    write(&cluster, live, 1).await;
}
