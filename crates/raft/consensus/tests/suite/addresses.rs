//! Nodes that restart with their data at new addresses.

use crate::fixture::Cluster;

/// Starts a stopped node on another port.
async fn start_elsewhere(cluster: &mut Cluster, id: u64) {
    let old = cluster.nodes.remove(&id).expect("the node should have run before");
    // Held so that the same port is not assigned again.
    let _old = std::net::TcpListener::bind(old.raft_addr);
    cluster.start(id).await;
}

async fn wait_for_recorded_addresses(cluster: &Cluster) {
    cluster
        .wait_until("every node has recorded every address", |members| {
            let is_recorded = |id: &u64| {
                members[id]
                    .status()
                    .members
                    .iter()
                    .all(|(id, node)| node.has_same_settings(&cluster.nodes[id]))
            };
            members.keys().all(is_recorded).then_some(())
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_follower_is_found_and_keeps_vote() {
    let mut cluster = Cluster::with_stable_leader(3).await;
    let leader = cluster.leader().await;
    let moved = cluster.follower().await;
    cluster.members[&moved].propose("before").await.expect("proposal applies");
    cluster.stop(moved).await;
    start_elsewhere(&mut cluster, moved).await;
    wait_for_recorded_addresses(&cluster).await;
    cluster.stop(6 - leader - moved).await;
    cluster.members[&moved].propose("after").await.expect("the moved node should be part of the quorum");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_can_move_with_updated_founder_list() {
    for count in [1, 3] {
        let mut cluster = Cluster::bootstrap(count).await;
        cluster.members[&1].propose("before").await.expect("proposal applies");
        cluster.wait_for_convergence(1).await;
        for id in 1..=count {
            cluster.stop(id).await;
        }
        for id in 1..=count {
            start_elsewhere(&mut cluster, id).await;
        }
        for member in cluster.members.values() {
            member.consensus.initialize(cluster.nodes.clone()).await.expect("the node is a founder");
        }
        wait_for_recorded_addresses(&cluster).await;
        assert_eq!(cluster.members[&1].propose("after").await.expect("proposal applies").outcome, 2);
    }
}
