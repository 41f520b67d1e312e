//! Data directories that are lost, replaced or rolled back, and founding with empty ones.

use crate::fixture::{CLUSTER_ID, Cluster, Journal, PATIENCE};
use barque_consensus::{Consensus, ConsensusConfig, ProposeError, StartError};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Several election timeouts.
const ELECTIONS: Duration = Duration::from_secs(4);

/// Starts a node as `barque server` does: with the list of founders.
async fn start_founder(cluster: &mut Cluster, id: u64, founders: u64) {
    cluster.start(id).await;
    let founders = cluster.nodes.range(..=founders).map(|(id, node)| (*id, node.clone())).collect();
    cluster.members[&id].consensus.initialize(founders).await.expect("it is a founder");
}

async fn wipe(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    fs::remove_dir_all(cluster.data_dir(id)).expect("the directory is removed");
}

async fn write(cluster: &Cluster, through: u64, count: usize) {
    for number in 0..count {
        cluster.members[&through].propose(&format!("line {number}")).await.expect("it is applied");
    }
}

async fn assert_takes_no_write(cluster: &Cluster, through: u64) {
    let written = cluster.members[&through].consensus.propose("unsafe".into(), ELECTIONS).await;
    assert!(matches!(written, Err(ProposeError::NoLeader | ProposeError::OutcomeUnknown)), "{written:?}");
}

async fn all_vote(cluster: &Cluster) {
    cluster
        .until("all vote", |members| members.values().all(|member| member.consensus.has_vote()).then_some(()))
        .await;
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory").map(|entry| entry.expect("an entry")) {
        if entry.path().is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else if entry.file_name() != "RESERVE" {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("a file is copied");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_node_elects_no_leader_that_lacks_acknowledged_writes() {
    let mut cluster = Cluster::founded(3).await;
    cluster.stop(3).await;
    write(&cluster, 2, 10).await;
    cluster.stop(2).await;
    wipe(&mut cluster, 1).await;
    start_founder(&mut cluster, 1, 3).await;
    start_founder(&mut cluster, 3, 3).await;
    assert_takes_no_write(&cluster, 1).await;

    start_founder(&mut cluster, 2, 3).await;
    all_vote(&cluster).await;
    cluster.stop(2).await;
    assert_eq!(cluster.members[&1].propose("after").await.expect("1 and 3 are a quorum").outcome, 11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_lost_only_its_log_rejoins_under_the_same_leader() {
    let mut cluster = Cluster::founded(3).await;
    let (leader, lost) = (cluster.leader().await, cluster.follower().await);
    write(&cluster, lost, 10).await;
    cluster.stop(lost).await;
    fs::remove_dir_all(cluster.data_dir(lost).join("raft/log")).expect("the log is removed");
    cluster.start(lost).await;
    all_vote(&cluster).await;
    cluster.stop(6 - leader - lost).await;
    assert_eq!(cluster.members[&lost].propose("after").await.expect("it votes").outcome, 11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_log_beside_snapshots_stops_the_start_and_the_advice_works() {
    let mut cluster = Cluster::founded_with(3, |config| {
        config.snapshot_every_entries = 10;
        config.log_entries_kept = 2;
    })
    .await;
    write(&cluster, 2, 30).await;
    cluster.until("there is a snapshot", |members| members[&2].status().snapshot_index).await;
    cluster.stop(2).await;
    let dir = cluster.data_dir(2);
    fs::remove_dir_all(dir.join("raft/log")).expect("the log is removed");
    for _ in 0..2 {
        let config = ConsensusConfig::new(2, cluster.nodes[&2].clone(), dir.clone(), CLUSTER_ID.to_owned());
        let error = Consensus::start(config, Journal::default()).await.err();
        assert!(matches!(error, Some(StartError::LogMissing(_))), "{error:?}");
    }
    fs::rename(dir.join("raft"), dir.join("raft.old")).expect("it is moved");
    cluster.start(2).await;
    all_vote(&cluster).await;
    cluster.converged(2).await;
    assert_eq!(cluster.members[&2].lines().len(), 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_empty_founders_wait_for_the_third() {
    let mut cluster = Cluster::founded(3).await;
    for id in [3, 2, 1] {
        wipe(&mut cluster, id).await;
    }
    // For all they know, the third holds acknowledged writes.
    start_founder(&mut cluster, 1, 3).await;
    start_founder(&mut cluster, 2, 3).await;
    assert_takes_no_write(&cluster, 1).await;
    start_founder(&mut cluster, 3, 3).await;
    assert_eq!(cluster.members[&3].propose("first").await.expect("it is founded").outcome, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_emptied_nodes_found_nothing_beside_the_survivor() {
    let mut cluster = Cluster::founded(3).await;
    write(&cluster, 3, 1).await;
    wipe(&mut cluster, 1).await;
    wipe(&mut cluster, 2).await;
    start_founder(&mut cluster, 1, 3).await;
    start_founder(&mut cluster, 2, 3).await;
    assert_takes_no_write(&cluster, 1).await;
    assert_eq!(cluster.members[&1].status().last_log_index, None);
}

/// Node 1 founds the cluster alone and writes; 2 and 3 join later.
async fn grown_from_one() -> Cluster {
    let mut cluster = Cluster::founded(1).await;
    write(&cluster, 1, 5).await;
    for id in [2, 3] {
        let node = cluster.start(id).await.node.clone();
        cluster.members[&1].consensus.add_learner(id, &node).await.expect("it catches up");
        cluster.members[&1].consensus.promote(id).await.expect("it has caught up");
    }
    all_vote(&cluster).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_sole_founder_rejoins_the_masters_that_joined_it() {
    let mut cluster = grown_from_one().await;
    wipe(&mut cluster, 1).await;
    cluster.tune = |config| config.sole_founder_delay = PATIENCE;
    start_founder(&mut cluster, 1, 1).await;
    all_vote(&cluster).await;
    assert_eq!(cluster.members[&1].propose("after").await.expect("it is applied").outcome, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_another_history_is_stopped_and_the_advice_works() {
    let mut cluster = grown_from_one().await;
    cluster.stop(2).await;
    cluster.stop(3).await;
    wipe(&mut cluster, 1).await;
    start_founder(&mut cluster, 1, 1).await;
    write(&cluster, 1, 1).await;
    cluster.start(2).await;
    cluster.start(3).await;
    let halt = cluster.until("it stops", |members| members[&1].status().halt).await;
    let dir = cluster.data_dir(1);
    assert!(halt.reason.contains(&format!("mv {0}/raft {0}/raft.old", dir.display())), "{halt}");
    cluster.stop(1).await;
    fs::rename(dir.join("raft"), dir.join("raft.old")).expect("it is moved");
    cluster.start(1).await;
    all_vote(&cluster).await;
    assert_eq!(cluster.members[&1].propose("after").await.expect("it is applied").outcome, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_follower_gives_up_its_identity_and_rejoins() {
    let mut cluster = Cluster::founded(3).await;
    let (leader, restored) = (cluster.leader().await, cluster.follower().await);
    all_vote(&cluster).await;
    let (dir, backup) = (cluster.data_dir(restored), cluster.dir.path().join("backup"));
    let identity = cluster.members[&restored].consensus.directory_id();
    cluster.stop(restored).await;
    copy(&dir, &backup);
    cluster.start(restored).await;
    write(&cluster, restored, 10).await;
    assert_eq!(cluster.members[&restored].consensus.directory_id(), identity, "a restart is no rollback");
    wipe(&mut cluster, restored).await;
    fs::rename(&backup, &dir).expect("the copy is restored");
    cluster.start(restored).await;
    cluster
        .until("it has a new identity", |members| {
            (members[&restored].consensus.directory_id() != identity).then_some(())
        })
        .await;
    all_vote(&cluster).await;
    cluster.converged(leader).await;
}
