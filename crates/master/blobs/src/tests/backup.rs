//! Tests the copies next to backups.

use super::*;
use crate::bucket::MARGIN_MS;
use crate::{Restored, restore};
use barque_backup::{BackupPolicy, Backups, Origin, S3, Store, StoredBackup};
use barque_model::Timestamp;
use futures::TryStreamExt;
use object_store::ObjectStore;
use object_store::memory::InMemory;

const SECRET: &[u8] = &[1; 32];

fn name(second: u32) -> String {
    format!("barque-0badcafe-20260101T0000{second:02}Z-7.backup")
}

fn stored(second: u32, created_at_ms: u64) -> StoredBackup {
    StoredBackup { name: name(second), created_at: Timestamp(created_at_ms), index: 7, size_bytes: 0 }
}

async fn state(cluster: &Cluster) -> barque_replica::StateCopy {
    cluster.masters.only().copy().await.unwrap()
}

/// Returns the path and modification time of each copy.
async fn copies(store: &Store) -> BTreeMap<String, String> {
    let objects = store.objects().list(Some(&"blobs/barque-0badcafe/files".into()));
    objects
        .map_ok(|object| (object.location.into(), object.last_modified.to_string()))
        .try_collect()
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_incrementally_restores_and_prunes() {
    let cluster = Cluster::of(1).await;
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path().join("backups").to_str().unwrap(), &S3::default()).unwrap();
    let attachments = cluster.blobs[&1].attachments(store.clone(), SECRET.to_vec());
    // Large enough for a multipart upload.
    let contents =
        [("large", cluster.put("large", 21 * BLOCK + 1).await), ("empty", cluster.put("empty", 0).await)];
    cluster.put("deleted", 10).await;
    attachments.save(&name(1), &state(&cluster).await).await.unwrap();
    let first = copies(&store).await;
    cluster.blobs[&1].delete(&"deleted".into()).await.unwrap();
    cluster.put("new", 10).await;
    attachments.save(&name(2), &state(&cluster).await).await.unwrap();
    attachments.prune(&stored(1, 0)).await.unwrap();
    let second = copies(&store).await;
    assert!(second.len() == 4 && first.iter().all(|(path, modified)| second[path] == *modified));
    attachments.prune(&stored(2, 0)).await.unwrap();
    assert_eq!(copies(&store).await.len(), 3);

    let disk = disk_config(dir.path());
    assert_eq!(restore(&store, &name(1), SECRET, disk.clone()).await, Ok(None));
    assert!(restore(&store, &name(2), &[2; 32], disk.clone()).await.is_err());
    assert_eq!(
        restore(&store, &name(2), SECRET, disk.clone()).await,
        Ok(Some(Restored { objects: 3, lost: 0 }))
    );
    let restored = Blobs::open(cluster.masters.only().clone(), Security::plain(), disk).await.unwrap();
    for (name, content) in contents {
        assert!(restored.get(&name.into()).await.unwrap().bytes().await.unwrap() == content, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_secret_gets_own_copies_and_damage_is_reported() {
    let cluster = Cluster::of(1).await;
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path().to_str().unwrap(), &S3::default()).unwrap();
    let content = cluster.put("a", 100).await;
    cluster.blobs[&1]
        .attachments(store.clone(), SECRET.to_vec())
        .save(&name(1), &state(&cluster).await)
        .await
        .unwrap();
    let copy = dir.path().join(copies(&store).await.keys().next().unwrap());
    assert!(!fs::read(&copy).unwrap().windows(100).any(|stored| stored == content));
    flip_byte(&copy, 50);
    cluster.blobs[&1]
        .attachments(store.clone(), vec![2; 32])
        .save(&name(2), &state(&cluster).await)
        .await
        .unwrap();
    let target = tempfile::tempdir().unwrap();
    for (second, secret, objects, lost) in [(1, SECRET, 0, 1), (2, &[2; 32], 1, 0)] {
        let restored = restore(&store, &name(second), secret, disk_config(target.path())).await;
        assert_eq!(restored, Ok(Some(Restored { objects, lost })));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn object_that_is_deleted_during_a_backup_is_restored() {
    let cluster = Cluster::of(1).await;
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path().join("backups").to_str().unwrap(), &S3::default()).unwrap();
    let attachments = cluster.blobs[&1].attachments(store.clone(), SECRET.to_vec());
    cluster.put("merged", 10).await;

    let retained = attachments.retain().await.unwrap();
    let state = state(&cluster).await;
    cluster.blobs[&1].delete(&"merged".into()).await.unwrap();
    cluster.repair(1).await;
    assert_eq!(attachments.save(&name(1), &state).await, Ok(0));

    let restored = restore(&store, &name(1), SECRET, disk_config(dir.path())).await;
    assert_eq!(restored, Ok(Some(Restored { objects: 1, lost: 0 })));

    drop(retained);
    cluster.repair(1).await;
    assert!(cluster.files(1).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_without_a_lost_object_is_no_success() {
    let cluster = Cluster::of(1).await;
    cluster.put("lost", 10).await;
    flip_byte(&cluster.files(1)[0], 1);
    cluster.blobs[&1].scrub(Duration::ZERO).await;

    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path().to_str().unwrap(), &S3::default()).unwrap();
    let attachments = Some(cluster.blobs[&1].attachments(store.clone(), SECRET.to_vec()));
    let origin = Origin { cluster_id: "test".to_owned(), attachments, ..Origin::default() };
    let interval = Some(Duration::from_hours(24));
    let policy = BackupPolicy { interval, count_max: 1, retention: TIMEOUT, secret: SECRET.to_vec() };
    let (backups, scheduler) = Backups::new(cluster.masters.only().clone(), store.clone(), policy, origin);
    let _scheduler = tokio_util::task::AbortOnDropHandle::new(tokio::spawn(scheduler.run()));

    let error = backups.create().await.unwrap_err();
    assert!(error.to_string().contains("without 1 blobs"), "{error}");

    let first = backups.list().await.unwrap().remove(0);
    assert!(first.name.contains("incomplete"), "{first:?}");
    let target = tempfile::tempdir().unwrap();
    let restored = restore(&store, &first.name, SECRET, disk_config(target.path())).await;
    assert_eq!(restored, Ok(Some(Restored { objects: 0, lost: 1 })));

    wait::until_true("a later attempt replaces the first", async || {
        backups.create().await.unwrap_err();
        !backups.list().await.unwrap().contains(&first)
    })
    .await;

    cluster.blobs[&1].delete(&"lost".into()).await.unwrap();
    wait::until_true("a complete backup replaces all attempts", async || {
        backups.create().await.unwrap();
        backups.list().await.unwrap().iter().all(|backup| !backup.name.contains("incomplete"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_keeps_an_object_until_its_last_backup_is_deleted() {
    let cluster = Cluster::of(1).await;
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path().to_str().unwrap(), &S3::default()).unwrap();
    let attachments = cluster.blobs[&1].attachments(store, SECRET.to_vec());

    let bucket = Arc::new(InMemory::new());
    let selected = cluster.blobs[&1].select(Some(bucket.clone()));
    for name in ["before", "after"] {
        selected.put(&name.into(), "content".into()).await.unwrap();
    }

    selected.delete(&"before".into()).await.unwrap();
    assert!(is_not_found(bucket.head(&"before".into()).await));

    let backup_ms = cluster.masters.only().wall_clock().0;
    attachments.retain().await.unwrap();
    selected.delete(&"after".into()).await.unwrap();
    assert_eq!(selected.list(None).count().await, 0);

    attachments.prune(&stored(1, backup_ms)).await.unwrap();
    bucket.head(&"after".into()).await.unwrap();

    attachments.prune(&stored(2, backup_ms + 2 * MARGIN_MS)).await.unwrap();
    assert!(is_not_found(bucket.head(&"after".into()).await));
    assert_eq!(state(&cluster).await.rows("blobs:tombstone").count(), 0);
}
