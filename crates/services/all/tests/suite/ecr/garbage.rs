//! Garbage collection, leases and the sweep of objects.

use barque_ecr::Maintenance;
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use serde_json::json;

use super::{Ecr, part};
use crate::registry::client::{CONFIG, manifest};

impl Ecr {
    pub(super) async fn collect_garbage(&self) {
        Maintenance::new(&self.master.operations).collect_garbage().await.expect("the pass succeeds");
    }

    async fn object_count(&self) -> usize {
        let objects = self.master.operations.blobs().expect("there is a blob store").list(None);
        objects.try_collect::<Vec<_>>().await.expect("the store is in memory").len()
    }
}

#[tokio::test]
async fn check_for_blob_protects_it_until_manifest_arrives() {
    let ecr = Ecr::start().await;
    let config = ecr.client.push_blob("web", CONFIG).await;
    let layer = ecr.client.push_blob("web", b"checked").await;
    let unchecked = ecr.client.push_blob("web", b"unchecked").await;
    ecr.master.advance_clock(25).await;
    assert_eq!(ecr.client.call("HEAD", &format!("web/blobs/{layer}")).await.status, 200);
    ecr.ok("BatchCheckLayerAvailability", json!({"layerDigests": [config]})).await;
    ecr.collect_garbage().await;
    assert_eq!(ecr.client.call("HEAD", &format!("web/blobs/{unchecked}")).await.status, 404);
    assert_eq!(ecr.client.put_manifest("web", "v1", &manifest(b"checked")).await.outcome(), "201");
    let late = ecr.client.put_manifest("web", "v2", &manifest(b"unchecked")).await;
    assert_eq!(late.outcome(), "400 MANIFEST_BLOB_UNKNOWN");
    ecr.master.advance_clock(25).await;
    ecr.collect_garbage().await;
    assert!(ecr.pulls("v1").await);
    assert_eq!(ecr.object_count().await, 3);
}

#[tokio::test]
async fn image_can_be_pushed_again_after_deletion_and_collection() {
    let ecr = Ecr::start().await;
    let empty = ecr.master.rows();
    ecr.push("v1", "one").await;
    ecr.ok("BatchDeleteImage", json!({"imageIds": [{"imageTag": "v1"}]})).await;
    ecr.master.advance_clock(25).await;
    ecr.collect_garbage().await;
    assert_eq!((ecr.object_count().await, ecr.master.rows()), (0, empty));
    ecr.push("v1", "one").await;
    ecr.collect_garbage().await;
    assert!(ecr.pulls("v1").await);
}

#[tokio::test]
async fn frees_deleted_repository_but_keeps_shared_blobs() {
    let ecr = Ecr::start().await;
    ecr.push("v1", "shared").await;
    let before = ecr.master.rows();
    ecr.ok("CreateRepository", json!({"repositoryName": "old"})).await;
    for layer in ["shared", "one", "two", "three"] {
        ecr.client.push_image("old", layer, layer.as_bytes()).await;
    }
    let url = ecr.client.start_upload("old").await;
    assert_eq!(ecr.client.send("PATCH", &url, &[], "part").await.status, 202);
    ecr.ok("DeleteRepository", json!({"repositoryName": "old", "force": true})).await;
    ecr.collect_garbage().await;
    assert_eq!((ecr.object_count().await, ecr.master.rows()), (3, before));
    assert!(ecr.pulls("v1").await);
}

#[tokio::test]
async fn expires_only_idle_uploads() {
    let ecr = Ecr::start().await;
    let idle = ecr.start_upload().await;
    let active = ecr.start_upload().await;
    ecr.ok("UploadLayerPart", part(&idle, 0, b"one")).await;
    ecr.master.advance_clock(13).await;
    ecr.ok("UploadLayerPart", part(&active, 0, b"one")).await;
    ecr.master.advance_clock(13).await;
    ecr.collect_garbage().await;
    assert_eq!(ecr.object_count().await, 1);
    assert_eq!(ecr.error("UploadLayerPart", part(&idle, 3, b"two")).await, "UploadNotFoundException");
    ecr.ok("UploadLayerPart", part(&active, 3, b"two")).await;
}

#[tokio::test]
async fn sweep_deletes_objects_that_stay_unnamed() {
    let ecr = Ecr::start().await;
    ecr.push("v1", "one").await;
    ecr.ok("UploadLayerPart", part(&ecr.start_upload().await, 0, b"two")).await;
    let store = ecr.master.operations.blobs().unwrap();
    for path in ["ecr/0-orphan", "logs/other"] {
        store.put(&path.into(), "content".into()).await.unwrap();
    }
    let mut maintenance = Maintenance::new(&ecr.master.operations);
    maintenance.sweep_objects().await.unwrap();
    assert_eq!(ecr.object_count().await, 6);
    store.put(&"ecr/0-uncommitted".into(), "content".into()).await.unwrap();
    maintenance.sweep_objects().await.unwrap();
    assert!(store.head(&"ecr/0-orphan".into()).await.is_err());
    assert_eq!(ecr.object_count().await, 6);
    assert!(ecr.pulls("v1").await);
}

#[tokio::test]
async fn sweep_keeps_objects_of_other_clusters() {
    let ecr = Ecr::start().await;
    let store = ecr.master.operations.blobs().unwrap();
    for path in ["ecr/0-before-data-loss", "ecr/1-of-another-cluster"] {
        store.put(&path.into(), "content".into()).await.unwrap();
    }
    let mut maintenance = Maintenance::new(&ecr.master.operations);
    for _ in 0..2 {
        maintenance.sweep_objects().await.unwrap();
    }
    assert_eq!(ecr.object_count().await, 2, "a state without images deletes nothing");
    ecr.push("v1", "one").await;
    for _ in 0..2 {
        maintenance.sweep_objects().await.unwrap();
    }
    let objects: Vec<_> =
        store.list(None).map_ok(|each| each.location.to_string()).try_collect().await.unwrap();
    let others: Vec<_> = objects.iter().filter(|path| !path.starts_with("ecr/0-")).collect();
    assert_eq!(others, ["ecr/1-of-another-cluster"]);
}

#[tokio::test]
async fn pushes_race_with_garbage_collection() {
    let ecr = Ecr::start().await;
    for _ in 0..10 {
        ecr.master.advance_clock(25).await;
        tokio::join!(ecr.collect_garbage(), ecr.client.push_image("web", "v1", b"one"));
        assert!(ecr.pulls("v1").await);
        ecr.ok("BatchDeleteImage", json!({"imageIds": [{"imageTag": "v1"}]})).await;
    }
}
