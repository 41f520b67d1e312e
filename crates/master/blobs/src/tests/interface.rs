//! Tests the `ObjectStore` interface and the files of a single master.

use super::*;
use crate::disk::Disk;
use futures::TryStreamExt;
use object_store::{Error, ObjectStore, PutMode};

#[tokio::test(flavor = "multi_thread")]
async fn reads_ranges_locally_and_from_peers() {
    let cluster = Cluster::of(3).await;
    cluster.set_port(3, Port::Closes);
    for size in [0, 1, BLOCK - 1, BLOCK, 2 * BLOCK + 7] {
        let name = size.to_string();
        let content = cluster.put(&name, size).await;
        for id in [1, 2, 3] {
            let blobs = &cluster.blobs[&id];
            let path = name.as_str().into();
            assert!(cluster.get(id, &name).await.unwrap() == content, "{size} on {id}");
            assert_eq!(blobs.head(&path).await.unwrap().size, size as u64);
            for (start, end) in [(0, 1), (BLOCK - 1, BLOCK + 1), (BLOCK, 9 * BLOCK), (size, size + 1)] {
                let read = blobs.get_range(&path, start as u64..end as u64).await.ok();
                assert!(
                    read == (start < size).then(|| content.slice(start..end.min(size))),
                    "{start} of {size}"
                );
            }
        }
    }
    assert_eq!([1, 2, 3].map(|id| cluster.files(id).len()), [5, 5, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_copies_and_deletes_without_network() {
    let cluster = Cluster::of(1).await;
    cluster.set_port(1, Port::Closes);
    let blobs = &cluster.blobs[&1];
    let content = cluster.put("a/1", 100).await;
    assert!(!fs::read(&cluster.files(1)[0]).unwrap().windows(100).any(|stored| stored == content));
    for name in ["a/b/2", "ab"] {
        blobs.copy(&"a/1".into(), &name.into()).await.unwrap();
    }
    let listed: Vec<String> =
        blobs.list(Some(&"a".into())).map_ok(|object| object.location.into()).try_collect().await.unwrap();
    assert_eq!(listed, ["a/1", "a/b/2"]);
    let top = blobs.list_with_delimiter(None).await.unwrap();
    assert_eq!((top.common_prefixes, top.objects.len()), (vec!["a".into()], 1));
    for _ in 0..2 {
        blobs.delete(&"a/1".into()).await.unwrap();
    }
    assert!(is_not_found(cluster.get(1, "a/1").await));
    assert_eq!(cluster.files(1).len(), 2);
    let created = blobs.put_opts(&"ab".into(), "other".into(), PutMode::Create.into()).await;
    assert!(matches!(created, Err(Error::AlreadyExists { .. })));
    assert_eq!(cluster.get(1, "ab").await.unwrap(), content);
}

#[tokio::test(flavor = "multi_thread")]
async fn parts_keep_their_order_and_appear_together() {
    let cluster = Cluster::of(3).await;
    let content = random(5 * BLOCK);
    let mut upload = cluster.blobs[&1].put_multipart(&"a".into()).await.unwrap();
    let first = upload.put_part(content.slice(..3 * BLOCK + 1).into());
    upload.put_part(content.slice(3 * BLOCK + 1..).into()).await.unwrap();
    first.await.unwrap();
    assert!(is_not_found(cluster.get(2, "a").await));
    upload.complete().await.unwrap();
    assert!(cluster.get(2, "a").await.unwrap() == content);
    assert!(upload.complete().await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_uploads_leave_nothing() {
    let cluster = Cluster::of(3).await;
    for is_aborted in [true, false] {
        let mut upload = cluster.blobs[&1].put_multipart(&"a".into()).await.unwrap();
        upload.put_part(random(2 * BLOCK).into()).await.unwrap();
        wait::until_some("all masters write", || {
            (1..=3).all(|id| !cluster.files(id).is_empty()).then_some(())
        })
        .await;
        if is_aborted {
            upload.abort().await.unwrap();
        } else {
            drop(upload);
        }
        for id in 1..=3 {
            cluster.wait_until_empty(id).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_keeps_files_and_deletes_temporary_ones() {
    let cluster = Cluster::of(1).await;
    let content = cluster.put("a", 10).await;
    fs::write(cluster.disks[&1].directory.join("left.1.tmp"), "partial").unwrap();
    let reopened = Blobs::open(cluster.masters.only().clone(), Security::plain(), cluster.disks[&1].clone());
    let reopened = reopened.await.unwrap();
    assert_eq!(reopened.get(&"a".into()).await.unwrap().bytes().await.unwrap(), content);
    assert_eq!(
        (cluster.files(1).len(), reopened.usage().used_bytes),
        (1, cluster.blobs[&1].usage().used_bytes)
    );
}

#[tokio::test]
async fn disk_keeps_reserve_and_rejects_paths_as_ids() {
    let dir = tempfile::tempdir().unwrap();
    let unlimited = Disk::open(disk_config(dir.path())).await.unwrap();
    let escaped = unlimited.store("../escaped", futures::stream::empty().boxed()).await;
    assert_eq!(escaped.unwrap_err().kind(), io::ErrorKind::InvalidInput);
    let reserving =
        Disk::open(DiskConfig { free_percent_min: 100, ..disk_config(dir.path()) }).await.unwrap();
    let error = reserving.check_space(unlimited.available_bytes().unwrap()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
}
