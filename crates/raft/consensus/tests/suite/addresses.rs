//! Nodes that come back with their data at other addresses.

use crate::fixture::Cluster;

/// Starts a stopped node on another port.
async fn start_elsewhere(cluster: &mut Cluster, id: u64) {
    let old = cluster.nodes.remove(&id).expect("it has run before");
    // Held so that the same port is not assigned again.
    let _old = std::net::TcpListener::bind(old.raft_addr);
    cluster.start(id).await;
}

async fn all_addresses_are_recorded(cluster: &Cluster) {
    cluster
        .until("every node has recorded every address", |members| {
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
async fn a_moved_follower_is_found_and_keeps_its_vote() {
    let mut cluster = Cluster::founded(3).await;
    let (leader, moved) = (cluster.leader().await, cluster.follower().await);
    cluster.members[&moved].propose("before").await.expect("it is applied");
    cluster.stop(moved).await;
    start_elsewhere(&mut cluster, moved).await;
    all_addresses_are_recorded(&cluster).await;
    cluster.stop(6 - leader - moved).await;
    cluster.members[&moved].propose("after").await.expect("the moved node is part of the quorum");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_move_at_once_given_the_new_list_of_founders() {
    for count in [1, 3] {
        let mut cluster = Cluster::founded(count).await;
        cluster.members[&1].propose("before").await.expect("it is applied");
        cluster.converged(1).await;
        for id in 1..=count {
            cluster.stop(id).await;
        }
        for id in 1..=count {
            start_elsewhere(&mut cluster, id).await;
        }
        for member in cluster.members.values() {
            member.consensus.initialize(cluster.nodes.clone()).await.expect("it is a founder");
        }
        all_addresses_are_recorded(&cluster).await;
        assert_eq!(cluster.members[&1].propose("after").await.expect("it is applied").outcome, 2);
    }
}
