//! Lease reads. The simulation tests them under faults and clock drift.

use crate::fixture::{Cluster, TIMEOUT};
use barque_consensus::ReadMode;
use std::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn only_nodes_that_opt_in_rely_on_lease() {
    let cluster = Cluster::bootstrap_with(3, |config| {
        if config.node_id == 2 {
            config.read_mode = ReadMode::Lease;
        }
    })
    .await;
    let confirmations = || cluster.members.values().map(|member| member.consensus.lease_confirmations());
    let since = Instant::now();
    // A read falls back to a heartbeat round while the leader holds no lease.
    while confirmations().sum::<u64>() == 0 {
        assert!(since.elapsed() < TIMEOUT, "no read was confirmed by a lease");
        let written = cluster.members[&1].propose("line").await.expect("proposal applies");
        cluster.members[&2].consensus.read_barrier(TIMEOUT).await.expect("the read is confirmed");
        assert!(cluster.members[&2].lines().len() >= written.outcome);
    }
    for id in [1, 3] {
        cluster.members[&id].consensus.read_barrier(TIMEOUT).await.expect("the read is confirmed");
    }
    assert_eq!(confirmations().sum::<u64>(), 1);
}
