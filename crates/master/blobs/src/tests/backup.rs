//! Tests the copies next to backups.

use super::*;
use crate::{Restored, restore};
use barque_backup::{S3, Store};
use futures::TryStreamExt;

const SECRET: &[u8] = &[1; 32];

fn name(second: u32) -> String {
    format!("barque-0badcafe-20260101T0000{second:02}Z-7.backup")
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
    let (cluster, dir) = (Cluster::of(1).await, tempfile::tempdir().unwrap());
    let store = Store::open(dir.path().join("backups").to_str().unwrap(), &S3::default()).unwrap();
    let attachments = cluster.blobs[&1].attachments(store.clone(), SECRET.to_vec());
    // Large enough for a multipart upload.
    let contents =
        [("large", cluster.put("large", 21 * BLOCK + 1).await), ("empty", cluster.put("empty", 0).await)];
    cluster.put("deleted", 10).await;
    attachments.save(&name(1)).await.unwrap();
    let first = copies(&store).await;
    cluster.blobs[&1].delete(&"deleted".into()).await.unwrap();
    cluster.put("new", 10).await;
    attachments.save(&name(2)).await.unwrap();
    attachments.prune(&name(1)).await.unwrap();
    let second = copies(&store).await;
    assert!(second.len() == 4 && first.iter().all(|(path, modified)| second[path] == *modified));
    attachments.prune(&name(2)).await.unwrap();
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
    let (cluster, dir) = (Cluster::of(1).await, tempfile::tempdir().unwrap());
    let store = Store::open(dir.path().to_str().unwrap(), &S3::default()).unwrap();
    let content = cluster.put("a", 100).await;
    cluster.blobs[&1].attachments(store.clone(), SECRET.to_vec()).save(&name(1)).await.unwrap();
    let copy = dir.path().join(copies(&store).await.keys().next().unwrap());
    assert!(!fs::read(&copy).unwrap().windows(100).any(|stored| stored == content));
    flip_byte(&copy, 50);
    cluster.blobs[&1].attachments(store.clone(), vec![2; 32]).save(&name(2)).await.unwrap();
    let target = tempfile::tempdir().unwrap();
    for (second, secret, objects, lost) in [(1, SECRET, 0, 1), (2, &[2; 32], 1, 0)] {
        let restored = restore(&store, &name(second), secret, disk_config(target.path())).await;
        assert_eq!(restored, Ok(Some(Restored { objects, lost })));
    }
}
