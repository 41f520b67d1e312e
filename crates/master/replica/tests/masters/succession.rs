//! A cluster that begins with the state of another one.

use crate::fixture::{CLUSTER_ID, Masters, accept, create_cluster, has_cluster, linearizable, until};
use barque_consensus::{ConsensusConfig, Node, StartError};
use barque_replica::{ProposeError, Replica, ReplicaConfig, StateCopy, Survivor};
use barque_seal::Sealer;
use barque_state::RequestId;
use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

/// A master of its own, which nobody knows yet.
async fn start(id: u64, dir: &Path, cluster_id: &str) -> (Node, Replica) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let raft_addr = listener.local_addr().expect("it is bound").to_string();
    let node = Node { name: format!("master-{id}"), raft_addr, ..Node::default() };
    let config = ConsensusConfig::new(id, node.clone(), dir.to_owned(), cluster_id.to_owned());
    let replica = Replica::start(ReplicaConfig::new(config)).await.expect("it starts");
    replica.consensus().serve(listener).expect("the listener is good");
    (node, replica)
}

async fn read(masters: &Masters, id: u64) -> Result<Survivor, StartError> {
    Survivor::read(&masters.data_dir(id), Sealer::default()).await
}

#[tokio::test]
async fn the_last_master_goes_on_alone_and_the_others_have_no_part_in_it() {
    let mut masters = Masters::three().await;
    accept(&masters.running[&1], create_cluster("blue")).await;
    let before = linearizable(&masters.running[&2]).await;
    let error = read(&masters, 2).await.expect_err("it runs");
    assert!(error.to_string().contains("locked by another process"), "{error}");
    for id in [1, 2, 3] {
        masters.stop(id).await;
    }
    let node = masters.nodes[&2].clone();
    let error = read(&masters, 2).await.unwrap().begin(node.clone(), &BTreeSet::from([3])).await;
    assert!(error.unwrap_err().to_string().contains("majority"), "two of three need no recovery");
    let survivor = read(&masters, 2).await.unwrap();
    assert_eq!(survivor.state().contents().clusters, 1);
    let answering = survivor.remains().answering(&barque_identity::Security::plain()).await.unwrap();
    assert!(answering.is_empty(), "{answering:?}");
    let cluster_id = survivor.begin(node, &answering).await.unwrap();

    // On the configuration of before.
    masters.start(2).await;
    let alone = &masters.running[&2];
    until("it leads", || alone.consensus().leader_token()).await;
    let applied = alone.propose("test", create_cluster("green")).await.unwrap();
    assert!(has_cluster(alone, "blue") && applied.outcome.is_ok());
    assert!(applied.index > before + (1 << 40), "{} goes on far above {before}", applied.index);
    let expired = alone.changes_after(before, 10).expect_err("a gap is never passed over in silence");
    assert!(expired.oldest > before);

    // One of the others comes back: with this one it would be a majority of the old cluster.
    masters.start(3).await;
    let command = create_cluster("red");
    let old = masters.running[&3].propose_as(RequestId(1), "test", command, Duration::from_secs(2)).await;
    assert_eq!(old.unwrap_err(), ProposeError::NoLeader);
    assert!(!has_cluster(&masters.running[&2], "red"));

    // A new one gets the state, and what was before, from the snapshot.
    let dir = tempfile::tempdir().unwrap();
    let (node, joined) = start(4, dir.path(), &cluster_id).await;
    masters.running[&2].consensus().add_learner(4, &node).await.unwrap();
    until("it has the state", || has_cluster(&joined, "green").then_some(())).await;
    assert_eq!(joined.consensus().former_cluster_ids(), [CLUSTER_ID]);
    joined.shutdown().await;
}

#[tokio::test]
async fn a_copy_of_the_state_begins_another_cluster() {
    let masters = Masters::one().await;
    accept(masters.only(), create_cluster("blue")).await;
    let mut bytes = Vec::new();
    let copy = masters.only().copy().await.unwrap();
    copy.write(&mut bytes).unwrap();
    accept(masters.only(), create_cluster("later")).await;
    assert_eq!(StateCopy::read(&mut bytes.as_slice()).unwrap(), copy);

    let dir = tempfile::tempdir().unwrap();
    let node = Node { name: "master-9".into(), ..Node::default() };
    let formers = vec![CLUSTER_ID.to_owned()];
    let cluster_id = copy.begin(dir.path(), Sealer::default(), (9, node), formers).await.unwrap();
    let (_, restored) = start(9, dir.path(), &cluster_id).await;
    until("it leads", || restored.consensus().leader_token()).await;
    linearizable(&restored).await;
    assert!(has_cluster(&restored, "blue") && !has_cluster(&restored, "later"));
    accept(&restored, create_cluster("next")).await;
    restored.shutdown().await;
}
