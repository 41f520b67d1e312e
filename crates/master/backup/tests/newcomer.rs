//! Tests that the masters of a restored installation can list its backups.

use barque_backup::{BackupPolicy, BackupScheduler, Backups, Origin, S3, Store};
use barque_consensus::Node;
use barque_replica::{Replica, StateCopy};
use barque_seal::Sealer;
use barque_test_support::master::{config, listening_node, start_member};
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

/// Starts a master and its backup scheduler. Backups are stored in `backups` under the shared directory.
async fn start(
    id: u64,
    (node, listener): (Node, TcpListener),
    dir: &Path,
    cluster_id: &str,
) -> (Replica, Backups, BackupScheduler) {
    let replica = start_member(config(id, &node, &dir.join(id.to_string()), cluster_id), listener).await;
    let store = Store::open(dir.join("backups").to_str().expect("UTF-8"), &S3::default())
        .expect("the backup directory should open");
    let policy = BackupPolicy {
        interval: None,
        count_max: 9,
        retention: Duration::from_secs(3600),
        secret: b"open sesame".to_vec(),
    };
    let origin = Origin { cluster_id: cluster_id.to_owned(), name: node.name.clone(), ..Origin::default() };
    let (backups, scheduler) = Backups::new(replica.clone(), store, policy, origin);
    (replica, backups, scheduler)
}

#[tokio::test(flavor = "multi_thread")]
async fn new_master_lists_existing_backups() {
    let dir = tempfile::tempdir().unwrap();
    let first = listening_node(1);
    let data_dir = dir.path().join("1");
    let predecessors = vec!["earlier".to_owned()];
    let seeded =
        StateCopy::default().create_cluster(&data_dir, Sealer::default(), (1, first.0.clone()), predecessors);
    let cluster_id = seeded.await.unwrap();
    let (old, backups, scheduler) = start(1, first, dir.path(), &cluster_id).await;
    let scheduler_task = tokio::spawn(scheduler.run());
    let mut leadership = old.consensus().watch_leader();
    leadership.wait_for(|leadership| leadership.is_local).await.unwrap();
    let backup = backups.create().await.unwrap();

    // The second master starts with empty state.
    let second = listening_node(2);
    let address = second.0.clone();
    let (new, new_backups, _scheduler) = start(2, second, dir.path(), &cluster_id).await;
    old.consensus().add_learner(2, &address).await.unwrap();
    let mut leadership = new.consensus().watch_leader();
    leadership.wait_for(|leadership| leadership.leader == Some(1)).await.unwrap();
    new.ready(barque_replica::Consistency::Linearizable).await.unwrap();
    let listed = new_backups.list().await.unwrap();
    assert_eq!(listed.iter().map(|stored| &stored.name).collect::<Vec<_>>(), [&backup.name]);
    scheduler_task.abort();
    new.shutdown().await;
    old.shutdown().await;
}
