//! Tests unreachable masters, full disks, damaged files and the removal of masters.

use super::*;
use crate::RemovalError;

#[tokio::test(flavor = "multi_thread")]
async fn hung_master_does_not_block_writes_and_catches_up() {
    let cluster = Cluster::of(3).await;
    cluster.set_port(3, Port::Hangs);
    // Larger than the queue for one master.
    let content = cluster.put("a", 20 * BLOCK).await;
    assert_eq!([1, 2, 3].map(|id| cluster.files(id).len()), [1, 1, 0]);
    cluster.set_port(1, Port::Closes);
    cluster.repair(3).await;
    cluster.set_port(2, Port::Closes);
    assert!(cluster.get(3, "a").await.unwrap() == content);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_reuse_connections_unless_they_fail() {
    // Both of two voters are required, so no write leaves one behind.
    let cluster = Cluster::with_quotas(&[None, Some(BLOCK_BYTES)]).await;
    let put = async |size_bytes| cluster.blobs[&1].put(&"a".into(), random(size_bytes).into()).await;
    for _ in 0..3 {
        put(10).await.unwrap();
    }
    assert_eq!(cluster.accepted.load(Ordering::Relaxed), 1);
    put(2 * BLOCK).await.unwrap_err();
    put(10).await.unwrap();
    assert_eq!(cluster.accepted.load(Ordering::Relaxed), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn write_fails_without_majority() {
    let cluster = Cluster::of(3).await;
    cluster.set_port(2, Port::Closes);
    cluster.set_port(3, Port::Closes);
    let error = cluster.blobs[&1].put(&"a".into(), "content".into()).await.unwrap_err();
    assert!(error.to_string().contains("majority") && !is_storage_full(&error), "{error}");
    assert!(is_not_found(cluster.get(1, "a").await));
    cluster.wait_until_empty(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_majority_rejects_write_and_full_minority_raises_alarm() {
    let cluster = Cluster::with_quotas(&[None, Some(4 * BLOCK_BYTES), Some(BLOCK_BYTES)]).await;
    for id in [1, 3] {
        let error = cluster.blobs[&id].put(&"large".into(), random(32 * BLOCK).into()).await.unwrap_err();
        assert!(is_storage_full(&error), "{error}");
        assert!(is_not_found(cluster.get(1, "large").await));
        for id in 1..=3 {
            cluster.wait_until_empty(id).await;
        }
    }
    let content = cluster.put("small", 2 * BLOCK).await;
    assert!(cluster.alarms(3)[0].contains("quota") && cluster.alarms(2).is_empty());
    assert!(cluster.get(3, "small").await.unwrap() == content);
    cluster.blobs[&1].delete(&"small".into()).await.unwrap();
    cluster.repair(3).await;
    assert!(cluster.alarms(3).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn master_that_missed_delete_does_not_bring_object_back() {
    let mut cluster = Cluster::of(3).await;
    cluster.put("a", 10).await;
    cluster.blobs.remove(&3);
    cluster.masters.stop(3).await;
    cluster.masters.leader().await;
    cluster.blobs[&1].delete(&"a".into()).await.unwrap();
    let unnamed = cluster.disks[&3].directory.join("0".repeat(32));
    fs::write(&unnamed, "").unwrap();
    cluster.masters.start(3).await;
    let restarted =
        Blobs::open(cluster.masters.running[&3].clone(), Security::plain(), cluster.disks[&3].clone());
    cluster.blobs.insert(3, restarted.await.unwrap());
    for id in 1..=3 {
        assert!(is_not_found(cluster.get(id, "a").await));
        cluster.repair(id).await;
    }
    // Only a file that the catalog has never named can belong to a write that is about to be committed.
    assert_eq!([1, 2, 3].map(|id| cluster.files(id)), [vec![], vec![], vec![unnamed]]);
    cluster.blobs[&3].repair(Duration::ZERO).await.unwrap();
    assert!(cluster.files(3).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_bypassed_by_reads_found_by_scrubbing_and_repaired() {
    let cluster = Cluster::of(3).await;
    let content = cluster.put("a", 3 * BLOCK).await;
    flip_byte(&cluster.files(1)[0], 2 * BLOCK);
    assert!(cluster.get(1, "a").await.unwrap() == content);
    // This byte marks the record as encrypted.
    flip_byte(&cluster.files(2)[0], 1);
    cluster.blobs[&2].scrub(Duration::MAX).await;
    assert_eq!(cluster.blobs[&2].disk.intact_ids().len(), 1, "a recent file is not verified again");
    cluster.blobs[&2].scrub(Duration::ZERO).await;
    for id in [1, 2] {
        cluster.repair(id).await;
    }
    (1..=3).for_each(|id| cluster.set_port(id, Port::Closes));
    for id in [1, 2] {
        assert!(cluster.get(id, "a").await.unwrap() == content);
        assert_eq!(cluster.blobs[&id].usage().used_bytes, cluster.blobs[&3].usage().used_bytes);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn last_copy_is_never_served_damaged_nor_deleted() {
    let cluster = Cluster::of(1).await;
    let content = cluster.put("a", 2 * BLOCK).await;
    let path = &cluster.files(1)[0];
    let original = fs::read(path).unwrap();
    let (first, second) = original.split_at(original.len() / 2);
    for damaged in [first.to_vec(), [second, first].concat()] {
        fs::write(path, damaged).unwrap();
        assert!(cluster.get(1, "a").await.is_err());
        assert!(is_not_found(cluster.blobs[&1].head(&"a".into()).await));
        cluster.repair(1).await;
        assert!(cluster.alarms(1)[0].contains("lacks 1 of") && path.exists());
        fs::write(path, &original).unwrap();
        cluster.blobs[&1].scrub(Duration::MAX).await;
        assert!(cluster.get(1, "a").await.unwrap() == content);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn removal_waits_for_copies() {
    let cluster = Cluster::of(3).await;
    cluster.set_port(3, Port::Closes);
    cluster.put("a", 10).await;
    cluster.blobs[&2].prepare_removal(3, Duration::ZERO).await.expect("an unreachable master can be removed");
    cluster.set_port(3, Port::Serves);
    let refused = cluster.blobs[&2].prepare_removal(1, Duration::ZERO).await;
    assert!(matches!(refused, Err(RemovalError::TooFewCopies(1))), "{refused:?}");
    tokio::select! {
        never = cluster.blobs[&3].run() => match never {},
        prepared = cluster.blobs[&2].prepare_removal(1, TIMEOUT) => prepared.unwrap(),
    }
    assert_eq!(cluster.files(3).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn removal_does_not_rely_on_copies_with_undetected_damage() {
    let cluster = Cluster::of(3).await;
    let content = cluster.put("precious", 10).await;
    for id in [2, 3] {
        cluster.repair(id).await;
        flip_byte(&cluster.files(id)[0], 1);
    }

    tokio::select! {
        never = cluster.blobs[&2].run() => match never {},
        never = cluster.blobs[&3].run() => match never {},
        prepared = cluster.blobs[&1].prepare_removal(1, TIMEOUT) => prepared.unwrap(),
    }

    cluster.set_port(1, Port::Closes);
    assert!(cluster.get(2, "precious").await.unwrap() == content);
}

#[tokio::test(flavor = "multi_thread")]
async fn unreachable_master_with_the_last_copy_is_not_removed() {
    let cluster = Cluster::of(3).await;
    cluster.put("precious", 10).await;
    for id in [1, 2] {
        flip_byte(&cluster.files(id)[0], 1);
        cluster.blobs[&id].scrub(Duration::ZERO).await;
    }
    cluster.set_port(3, Port::Closes);

    let error = cluster.blobs[&1].prepare_removal(3, Duration::ZERO).await.unwrap_err();
    assert!(error.to_string().contains("last copy of 1 blobs, including precious"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn master_counts_only_once_it_has_the_blobs() {
    let cluster = Cluster::of(3).await;
    cluster.set_port(3, Port::Closes);
    cluster.put("a", 10).await;

    let all_report = |faulty: &[u64], tolerance| {
        let mut reports = cluster.masters.running.values().map(barque_replica::Replica::health);
        reports.all(|health| health.faults.keys().eq(faulty) && health.failure_tolerance == tolerance)
    };
    wait::until_true("only master 3 has a fault", async || all_report(&[3], 0)).await;

    tokio::select! {
        never = cluster.blobs[&3].run() => match never {},
        () = wait::until_true("no master has a fault", async || all_report(&[], 1)) => {}
    }
    assert_eq!(cluster.files(3).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn write_leaves_out_a_voter_that_has_stalled() {
    let cluster = Cluster::of(3).await;
    cluster.masters.running[&3].shutdown().await;

    let consensus = cluster.masters.running[&1].consensus();
    wait::until_true("only master 3 is unreachable", async || {
        consensus.is_ready()
            && consensus.member_health().iter().all(|(id, member)| member.is_reachable == (*id != 3))
    })
    .await;

    cluster.blobs[&1].put(&"a".into(), "content".into()).await.unwrap();
    assert!(cluster.files(3).is_empty());
}
