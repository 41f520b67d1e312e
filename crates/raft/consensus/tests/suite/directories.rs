//! Lost, replaced or rolled-back data directories, and bootstrapping with empty ones.

use crate::fixture::{CLUSTER_ID, Cluster, Journal, TIMEOUT};
use barque_consensus::{Consensus, ConsensusConfig, ProposeError, StartError};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Several election timeouts.
const ELECTION_WAIT: Duration = Duration::from_secs(4);

/// Starts a node with the list of founders, as `barque server` does.
async fn start_founder(cluster: &mut Cluster, id: u64, founders: u64) {
    cluster.start(id).await;
    let founders = cluster.nodes.range(..=founders).map(|(id, node)| (*id, node.clone())).collect();
    cluster.members[&id].consensus.initialize(founders).await.expect("the node is a founder");
}

async fn wipe(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    fs::remove_dir_all(cluster.data_dir(id)).expect("the directory is removed");
}

async fn write(cluster: &Cluster, via: u64, count: usize) {
    for number in 0..count {
        cluster.members[&via].propose(&format!("line {number}")).await.expect("proposal applies");
    }
}

async fn assert_rejects_writes(cluster: &Cluster, via: u64) {
    let written = cluster.members[&via].consensus.propose("unsafe".into(), ELECTION_WAIT).await;
    assert!(matches!(written, Err(ProposeError::NoLeader | ProposeError::OutcomeUnknown)), "{written:?}");
}

async fn wait_until_all_vote(cluster: &Cluster) {
    cluster
        .wait_until("all nodes are voters", |members| {
            members.values().all(|member| member.consensus.has_vote()).then_some(())
        })
        .await;
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("creates the directory");
    for entry in fs::read_dir(from).expect("reads the directory").map(|entry| entry.expect("reads the entry"))
    {
        if entry.path().is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else if entry.file_name() != "RESERVE" {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("a file is copied");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_cannot_elect_leader_missing_acknowledged_writes() {
    let mut cluster = Cluster::bootstrap(3).await;
    cluster.stop(3).await;
    write(&cluster, 2, 10).await;
    cluster.stop(2).await;
    wipe(&mut cluster, 1).await;
    start_founder(&mut cluster, 1, 3).await;
    start_founder(&mut cluster, 3, 3).await;
    assert_rejects_writes(&cluster, 1).await;

    start_founder(&mut cluster, 2, 3).await;
    wait_until_all_vote(&cluster).await;
    cluster.stop(2).await;
    assert_eq!(
        cluster.members[&1].propose("after").await.expect("nodes 1 and 3 should form a quorum").outcome,
        11
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_with_lost_log_rejoins_under_same_leader() {
    let mut cluster = Cluster::with_stable_leader(3).await;
    let leader = cluster.leader().await;
    let lost = cluster.follower().await;
    write(&cluster, lost, 10).await;
    cluster.stop(lost).await;
    fs::remove_dir_all(cluster.data_dir(lost).join("raft/log")).expect("the log is removed");
    cluster.start(lost).await;
    wait_until_all_vote(&cluster).await;
    cluster.stop(6 - leader - lost).await;
    assert_eq!(
        cluster.members[&lost].propose("after").await.expect("the rejoined node should vote").outcome,
        11
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_log_with_snapshots_fails_start_until_moved_aside() {
    let mut cluster = Cluster::bootstrap_with(3, |config| {
        config.snapshots.log_bytes_min = 5 << 10;
        config.snapshots.log_entries_kept_max = Some(2);
    })
    .await;
    write(&cluster, 2, 30).await;
    cluster.wait_until("a snapshot exists", |members| members[&2].status().snapshot_index).await;
    cluster.stop(2).await;
    let dir = cluster.data_dir(2);
    fs::remove_dir_all(dir.join("raft/log")).expect("the log is removed");
    for _ in 0..2 {
        let config = ConsensusConfig::new(2, cluster.nodes[&2].clone(), dir.clone(), CLUSTER_ID.to_owned());
        let error = Consensus::start(config, Journal::default()).await.err();
        assert!(matches!(error, Some(StartError::LogMissing(_))), "{error:?}");
    }
    fs::rename(dir.join("raft"), dir.join("raft.old")).expect("the directory is moved");
    cluster.start(2).await;
    wait_until_all_vote(&cluster).await;
    cluster.wait_for_convergence(2).await;
    assert_eq!(cluster.members[&2].lines().len(), 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_empty_founders_wait_for_third() {
    let mut cluster = Cluster::bootstrap(3).await;
    for id in [3, 2, 1] {
        wipe(&mut cluster, id).await;
    }
    // The third founder might hold acknowledged writes.
    start_founder(&mut cluster, 1, 3).await;
    start_founder(&mut cluster, 2, 3).await;
    assert_rejects_writes(&cluster, 1).await;
    start_founder(&mut cluster, 3, 3).await;
    assert_eq!(
        cluster.members[&3].propose("first").await.expect("the cluster should be bootstrapped").outcome,
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn two_wiped_nodes_do_not_bootstrap_second_cluster() {
    let mut cluster = Cluster::bootstrap(3).await;
    write(&cluster, 3, 1).await;
    wipe(&mut cluster, 1).await;
    wipe(&mut cluster, 2).await;
    start_founder(&mut cluster, 1, 3).await;
    start_founder(&mut cluster, 2, 3).await;
    assert_rejects_writes(&cluster, 1).await;
    assert_eq!(cluster.members[&1].status().last_log_index, None);
}

/// Node 1 bootstraps the cluster alone and writes; nodes 2 and 3 join later.
async fn grown_from_one() -> Cluster {
    let mut cluster = Cluster::bootstrap(1).await;
    write(&cluster, 1, 5).await;
    for id in [2, 3] {
        let node = cluster.start(id).await.node.clone();
        cluster.members[&1].consensus.add_learner(id, &node).await.expect("the learner catches up");
        cluster.members[&1].consensus.promote(id).await.expect("the learner is promoted");
    }
    wait_until_all_vote(&cluster).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_sole_founder_rejoins_existing_cluster() {
    let mut cluster = grown_from_one().await;
    wipe(&mut cluster, 1).await;
    cluster.tune = |config| config.sole_founder_delay = TIMEOUT;
    start_founder(&mut cluster, 1, 1).await;
    wait_until_all_vote(&cluster).await;
    assert_eq!(cluster.members[&1].propose("after").await.expect("proposal applies").outcome, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn directory_with_other_history_halts_until_moved_aside() {
    let mut cluster = grown_from_one().await;
    cluster.stop(2).await;
    cluster.stop(3).await;
    wipe(&mut cluster, 1).await;
    start_founder(&mut cluster, 1, 1).await;
    write(&cluster, 1, 1).await;
    cluster.start(2).await;
    cluster.start(3).await;
    let halt = cluster.wait_until("node 1 halts", |members| members[&1].status().halt).await;
    let dir = cluster.data_dir(1);
    assert!(halt.reason.contains(&format!("mv {0}/raft {0}/raft.old", dir.display())), "{halt}");
    cluster.stop(1).await;
    fs::rename(dir.join("raft"), dir.join("raft.old")).expect("the directory is moved");
    cluster.start(1).await;
    wait_until_all_vote(&cluster).await;
    assert_eq!(cluster.members[&1].propose("after").await.expect("proposal applies").outcome, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn rolled_back_follower_gets_new_identity_and_rejoins() {
    let mut cluster = Cluster::with_stable_leader(3).await;
    let leader = cluster.leader().await;
    let restored = cluster.follower().await;
    wait_until_all_vote(&cluster).await;
    let dir = cluster.data_dir(restored);
    let backup = cluster.dir.path().join("backup");
    let identity = cluster.members[&restored].consensus.directory_id();
    cluster.stop(restored).await;
    copy(&dir, &backup);
    cluster.start(restored).await;
    write(&cluster, restored, 10).await;
    assert_eq!(
        cluster.members[&restored].consensus.directory_id(),
        identity,
        "a restart should not count as a rollback"
    );
    wipe(&mut cluster, restored).await;
    fs::rename(&backup, &dir).expect("the copy is restored");
    cluster.start(restored).await;
    cluster
        .wait_until("the node has a new directory identity", |members| {
            (members[&restored].consensus.directory_id() != identity).then_some(())
        })
        .await;
    wait_until_all_vote(&cluster).await;
    cluster.wait_for_convergence(leader).await;
}
