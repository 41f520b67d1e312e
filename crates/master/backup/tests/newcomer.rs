//! Backups of a cluster that has taken the place of another, as its masters see them.

use barque_backup::{Backups, Keeper, Origin, Plan, S3, Store};
use barque_consensus::{ConsensusConfig, Node};
use barque_replica::{Replica, ReplicaConfig, StateCopy};
use barque_seal::Sealer;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

fn node(id: u64) -> (Node, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let raft_addr = listener.local_addr().expect("it is bound").to_string();
    (Node { name: format!("master-{id}"), raft_addr, ..Node::default() }, listener)
}

/// A master and what makes its backups, which lie in `backups` below the common directory.
async fn start(
    id: u64,
    (node, listener): (Node, TcpListener),
    dir: &Path,
    cluster_id: &str,
) -> (Replica, Backups, Keeper) {
    let config = ConsensusConfig::new(id, node.clone(), dir.join(id.to_string()), cluster_id.to_owned());
    let replica = Replica::start(ReplicaConfig::new(config)).await.expect("it starts");
    replica.consensus().serve(listener).expect("the listener is good");
    let store =
        Store::open(dir.join("backups").to_str().expect("UTF-8"), &S3::default()).expect("a directory");
    let plan =
        Plan { every: None, count_max: 9, kept: Duration::from_secs(3600), secret: b"open sesame".to_vec() };
    let origin = Origin { cluster_id: cluster_id.to_owned(), name: node.name.clone(), ..Origin::default() };
    let (backups, keeper) = Backups::new(replica.clone(), store, plan, origin);
    (replica, backups, keeper)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_master_knows_the_backups_of_before() {
    let dir = tempfile::tempdir().unwrap();
    let first = node(1);
    let (data_dir, before) = (dir.path().join("1"), vec!["of before".to_owned()]);
    let begun = StateCopy::default().begin(&data_dir, Sealer::default(), (1, first.0.clone()), before);
    let cluster_id = begun.await.unwrap();
    let (old, backups, keeper) = start(1, first, dir.path(), &cluster_id).await;
    let keeping = tokio::spawn(keeper.run());
    let mut leadership = old.consensus().watch_leader();
    leadership.wait_for(|leadership| leadership.is_local).await.unwrap();
    let made = backups.make().await.unwrap();

    // It knows nothing when it starts.
    let second = node(2);
    let address = second.0.clone();
    let (new, of_new, _keeper) = start(2, second, dir.path(), &cluster_id).await;
    old.consensus().add_learner(2, &address).await.unwrap();
    let mut leadership = new.consensus().watch_leader();
    leadership.wait_for(|leadership| leadership.leader == Some(1)).await.unwrap();
    new.ready(barque_replica::Consistency::Linearizable).await.unwrap();
    let listed = of_new.list().await.unwrap();
    assert_eq!(listed.iter().map(|stored| &stored.name).collect::<Vec<_>>(), [&made.name]);
    keeping.abort();
    new.shutdown().await;
    old.shutdown().await;
}
