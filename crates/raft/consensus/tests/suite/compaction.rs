//! The amount of snapshot work, and the log that is kept.

use crate::fixture::{Cluster, TIMEOUT};
use barque_consensus::{ConsensusConfig, Usage};
use std::fs;

const LINE_BYTES: usize = 2048;
/// The log size at which a small state is snapshotted: four lines.
const LOG_BYTES_MIN: u64 = 10 << 10;

fn small_log(config: &mut ConsensusConfig) {
    config.snapshots.log_bytes_min = LOG_BYTES_MIN;
}

/// Appends lines to the state of node 1. Waits for each snapshot, so that a slow build cannot reduce their
/// number.
async fn grow(cluster: &Cluster, lines: usize) -> Usage {
    let member = &cluster.members[&1];
    for _ in 0..lines {
        let before = member.consensus.usage();
        member.propose(&"x".repeat(LINE_BYTES)).await.expect("proposal applies");
        // The stagger of node 1 lowers its threshold by 1/1024.
        let threshold_bytes = LOG_BYTES_MIN.max(before.state_bytes / 2);
        let counted_and_not_due =
            before.log_bytes + LINE_BYTES as u64..=threshold_bytes - threshold_bytes / 1024;
        // A proposal can return before its entry is counted.
        let is_settled = || {
            let usage = member.consensus.usage();
            counted_and_not_due.contains(&usage.log_bytes) || usage.built_snapshots > before.built_snapshots
        };
        cluster.wait_until("the line is counted or in a snapshot", |_| is_settled().then_some(())).await;
    }
    member.consensus.usage()
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_bytes_grow_linearly_with_state() {
    let cluster = Cluster::bootstrap_with(1, small_log).await;
    for (lines, total_lines) in [(50, 50), (150, 200)] {
        let usage = grow(&cluster, lines).await;
        let state_bytes = (total_lines * LINE_BYTES) as u64;
        // Each snapshot is about 1.4 times as large as the one before, so their sum is at most 3.5 times the
        // state. A snapshot every four lines would write 6 and then 25 times the state.
        assert!((state_bytes..4 * state_bytes).contains(&usage.built_bytes), "{total_lines}: {usage:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_keeps_sizes_that_trigger_snapshot() {
    let mut cluster = Cluster::bootstrap_with(1, small_log).await;
    // Stop one line after the first snapshot.
    while grow(&cluster, 1).await.built_snapshots == 0 {}
    let before = grow(&cluster, 1).await;
    cluster.stop(1).await;
    let restarted = &cluster.start(1).await.consensus;
    restarted.read_barrier(TIMEOUT).await.expect("the log is replayed");
    let after = restarted.usage();
    assert_eq!((after.state_bytes, after.built_snapshots), (before.state_bytes, 0));
    assert!(after.log_bytes >= LINE_BYTES as u64, "{after:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn previous_snapshot_replaces_corrupt_newest() {
    let mut cluster = Cluster::bootstrap_with(1, small_log).await;
    while grow(&cluster, 1).await.built_snapshots < 3 {}
    cluster
        .wait_until("the log is purged up to the previous snapshot", |members| {
            let previous = members[&1].consensus.usage().previous_snapshot_index;
            previous.filter(|_| members[&1].status().purged_index == previous)
        })
        .await;
    let lines = cluster.members[&1].lines();
    cluster.stop(1).await;
    let files = fs::read_dir(cluster.data_dir(1).join("raft/snapshot")).expect("the directory exists");
    let newest = files.map(|file| file.expect("the entry is readable").path()).max();
    fs::write(newest.expect("a snapshot exists"), "corrupt").expect("the file is writable");
    let restarted = cluster.start(1).await;
    restarted.consensus.read_barrier(TIMEOUT).await.expect("the log is replayed");
    assert_eq!(restarted.lines(), lines);
}
