//! Creating a cluster from the state of another one.

use barque_consensus::{Node, StartError};
use barque_replica::{ProposeError, Replica, StateCopy, Survivor};
use barque_seal::Sealer;
use barque_state::RequestId;
use barque_test_support::master::{
    CLUSTER_ID, Masters, accept, config, create_cluster, has_cluster, has_row, linearizable, listening_node,
    put_row, start_member,
};
use barque_test_support::wait;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// Starts a standalone master that is not yet a member of any cluster.
async fn start(id: u64, dir: &Path, cluster_id: &str) -> (Node, Replica) {
    let (node, listener) = listening_node(id);
    let replica = start_member(config(id, &node, dir, cluster_id), listener).await;
    (node, replica)
}

async fn read(masters: &Masters, id: u64) -> Result<Survivor, StartError> {
    Survivor::read(&masters.data_dir(id), Sealer::default()).await
}

#[tokio::test]
async fn survivor_forms_new_cluster_that_excludes_old_members() {
    let mut masters = Masters::three().await;
    accept(&masters.running[&1], create_cluster("blue")).await;
    let before = linearizable(&masters.running[&2]).await;
    let error = read(&masters, 2).await.expect_err("a running master's directory should be locked");
    assert!(error.to_string().contains("locked by another process"), "{error}");
    for id in [1, 2, 3] {
        masters.stop(id).await;
    }
    let node = masters.nodes[&2].clone();
    let error = read(&masters, 2).await.unwrap().create_cluster(node.clone(), &BTreeSet::from([3])).await;
    assert!(
        error.unwrap_err().to_string().contains("majority"),
        "recovery should be rejected while a quorum is available"
    );
    let survivor = read(&masters, 2).await.unwrap();
    assert_eq!(survivor.state().contents().clusters, 1);
    let responsive =
        survivor.offline_node().responsive_members(&barque_identity::Security::plain()).await.unwrap();
    assert!(responsive.is_empty(), "{responsive:?}");
    let cluster_id = survivor.create_cluster(node, &responsive).await.unwrap();

    // Restart with the old configuration.
    masters.start(2).await;
    let alone = &masters.running[&2];
    wait::until_some("the survivor is the leader", || alone.consensus().leader_token()).await;
    let applied = alone.propose("test", create_cluster("green")).await.unwrap();
    assert!(has_cluster(alone, "blue") && applied.outcome.is_ok());
    assert!(applied.index > before + (1 << 40), "index {} should be far above {before}", applied.index);
    let expired = alone.changes_after(before, 10).expect_err("old cursors should expire");
    assert!(expired.oldest > before);

    // An old member returns. Together with the survivor it would be a quorum of the old cluster.
    masters.start(3).await;
    let command = create_cluster("red");
    let old =
        masters.running[&3].propose_with_id(RequestId(1), "test", command, Duration::from_secs(2)).await;
    assert_eq!(old.unwrap_err(), ProposeError::NoLeader);
    assert!(!has_cluster(&masters.running[&2], "red"));

    // A new master receives the state and the former cluster IDs in the snapshot.
    let dir = tempfile::tempdir().unwrap();
    let (node, joined) = start(4, dir.path(), &cluster_id).await;
    masters.running[&2].consensus().add_learner(4, &node).await.unwrap();
    wait::until_some("the new master has the state", || has_cluster(&joined, "green").then_some(())).await;
    assert_eq!(joined.consensus().former_cluster_ids(), [CLUSTER_ID]);
    joined.shutdown().await;
    drop(joined);
    let survivor = Survivor::read(dir.path(), Sealer::default()).await.unwrap();
    assert_eq!(
        survivor.offline_node().lineage(),
        [CLUSTER_ID, &cluster_id],
        "a second recovery keeps both IDs"
    );
}

#[tokio::test]
async fn state_copy_creates_new_cluster() {
    let masters = Masters::one().await;
    accept(masters.only(), create_cluster("blue")).await;
    accept(masters.only(), put_row("blue")).await;
    let mut bytes = Vec::new();
    let copy = masters.only().copy().await.unwrap();
    copy.write(&mut bytes).unwrap();
    accept(masters.only(), create_cluster("later")).await;
    assert_eq!(StateCopy::read(&mut bytes.as_slice()).unwrap(), copy);

    let dir = tempfile::tempdir().unwrap();
    let node = Node { name: "master-9".into(), ..Node::default() };
    let former_ids = vec![CLUSTER_ID.to_owned()];
    let cluster_id = copy.create_cluster(dir.path(), Sealer::default(), (9, node), former_ids).await.unwrap();
    let (_, restored) = start(9, dir.path(), &cluster_id).await;
    wait::until_some("the restored master is the leader", || restored.consensus().leader_token()).await;
    linearizable(&restored).await;
    assert!(has_cluster(&restored, "blue") && !has_cluster(&restored, "later"));
    assert!(has_row(&restored, "blue"));
    accept(&restored, create_cluster("next")).await;
    restored.shutdown().await;
}
