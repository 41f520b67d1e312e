//! Tests of the client tokens of backups.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use barque_backup::{Attachments, BackupError, BackupPolicy, Backups, Origin, S3, Store, StoredBackup};
use barque_proto::control::v1::CreateBackupRequest;
use barque_proto::control::v1::backup_service_client::BackupServiceClient;
use barque_replica::StateCopy;
use barque_test_support::wait;
use futures::FutureExt;
use futures::future::{self, BoxFuture};
use tokio::task::JoinSet;

use crate::world::World;

/// Stalls a master after it has stored a backup, and before it responds.
struct Stall;

impl Attachments for Stall {
    fn retain(&self) -> BoxFuture<'_, Result<Arc<dyn Send + Sync>, BackupError>> {
        future::ok(Arc::new(()) as Arc<dyn Send + Sync>).boxed()
    }

    fn save<'a>(&'a self, _: &'a str, _: &'a StateCopy) -> BoxFuture<'a, Result<usize, BackupError>> {
        future::ok(0).boxed()
    }

    fn discard<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<(), BackupError>> {
        future::ok(()).boxed()
    }

    fn prune<'a>(&'a self, _: &'a StoredBackup) -> BoxFuture<'a, Result<(), BackupError>> {
        future::pending().boxed()
    }
}

/// Gives the master a new scheduler of backups, which runs until the second result is dropped.
fn schedule(world: &World, dir: &Path, attachments: Option<Arc<dyn Attachments>>) -> (Backups, JoinSet<()>) {
    let store = Store::open(dir.to_str().unwrap(), &S3::default()).unwrap();
    let retention = Duration::from_secs(3600);
    let policy = BackupPolicy { interval: None, count_max: 9, retention, secret: b"open sesame".to_vec() };
    let origin = Origin { cluster_id: "test".into(), name: "m1".into(), attachments, ..Origin::default() };

    let (backups, scheduler) = Backups::new(world.operations.replica().clone(), store, policy, origin);
    world.operations.update_settings(|settings| settings.backups = Some(backups.clone()));
    (backups, JoinSet::from_iter([scheduler.run().map(drop)]))
}

async fn create(world: &World, token: &str) -> Option<String> {
    let request = CreateBackupRequest { client_token: token.to_owned() };
    let response = BackupServiceClient::new(world.channel.clone()).create_backup(request).await;
    Some(response.ok()?.into_inner().backup?.name)
}

#[tokio::test]
async fn repeated_call_returns_the_backup_of_an_interrupted_one() {
    let world = World::start().await;
    let dir = tempfile::tempdir().unwrap();

    let (backups, scheduler) = schedule(&world, dir.path(), Some(Arc::new(Stall)));
    let interrupt = async {
        wait::until_true("the backup is stored", async || backups.list().await.unwrap().len() == 1).await;
        drop(scheduler);
    };
    assert_eq!(tokio::join!(create(&world, "a"), interrupt).0, None);
    let stored = backups.list().await.unwrap().remove(0).name;

    let (backups, _scheduler) = schedule(&world, dir.path(), None);
    assert_ne!(create(&world, "b").await.unwrap(), stored);
    assert_eq!(create(&world, "a").await.unwrap(), stored);
    assert_eq!(backups.list().await.unwrap().len(), 2);
}

#[tokio::test]
async fn repeated_call_creates_the_backup_that_a_failed_one_did_not() {
    let world = World::start().await;
    let dir = tempfile::tempdir().unwrap();

    let (_, mut scheduler) = schedule(&world, dir.path(), None);
    let earlier = create(&world, "").await.unwrap();
    scheduler.shutdown().await;
    assert_eq!(create(&world, "a").await, None);

    let (_, _scheduler) = schedule(&world, dir.path(), None);
    assert_ne!(create(&world, "a").await.unwrap(), earlier);
}
