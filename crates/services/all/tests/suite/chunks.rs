//! Appends, reads and maintenance of chunks.

use barque_chunks::{AlarmKind, ChunkError, Family, Maintenance, Record, Selection, set_budget, usage};
use barque_operations::Consistency;
use futures::TryStreamExt;
use futures::future::try_join_all;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use std::sync::Arc;

use crate::master::Master;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;

/// A partition named `expires-T` has expired before T.
static PLAIN: Family = Family {
    name: "plain",
    expires_before_ms: |_, partition| {
        Ok(partition.strip_prefix("expires-").map_or(0, |at| at.parse().unwrap()))
    },
    merge: None,
    merge_ages_ms: &[],
    describe: |_, partition| Ok(partition.to_owned()),
    alarm: AlarmKind::LogsEvicted,
};

static JOINED: Family = Family {
    name: "joined",
    expires_before_ms: |_, _| Ok(0),
    merge_ages_ms: &[],
    describe: |_, partition| Ok(partition.to_owned()),
    alarm: AlarmKind::LogsEvicted,
    merge: Some(|records, _| {
        let data: Vec<u8> = records.iter().flat_map(|record| record.data.to_vec()).collect();
        vec![Record { data: data.into(), ..records[0].clone() }]
    }),
};

fn record(partition: &str, at_ms: u64) -> Record {
    let data = format!("secret {at_ms};").into();
    Record { partition: partition.to_owned(), key: at_ms, start_ms: at_ms, end_ms: at_ms, data }
}

fn all(partition: &str) -> Selection<'_> {
    Selection { partition, time_ms: 0..=u64::MAX, keys: &[] }
}

async fn times(master: &Master, selection: &Selection<'_>) -> Vec<u64> {
    let records = PLAIN.read(&master.operations, selection).await.unwrap();
    let mut times: Vec<_> = records.iter().map(|record| record.start_ms).collect();
    times.sort_unstable();
    times
}

async fn objects(master: &Master) -> Vec<Path> {
    master
        .operations
        .blobs()
        .unwrap()
        .list(None)
        .map_ok(|object| object.location)
        .try_collect()
        .await
        .unwrap()
}

pub(crate) fn later_ms(master: &Master) -> u64 {
    master.operations.replica().now().0 + MINUTE_MS
}

#[tokio::test]
async fn concurrent_appends_share_a_sealed_chunk() {
    let master = Master::start().await;
    let operations = &master.operations;
    let appends =
        (0..100).map(|at_ms| PLAIN.append(operations, vec![record(["a", "b"][at_ms as usize % 2], at_ms)]));
    try_join_all(appends).await.unwrap();
    let [path] = objects(&master).await.try_into().unwrap();
    let content = operations.blobs().unwrap().get(&path).await.unwrap().bytes().await.unwrap();
    let zstd_magic = [0x28, 0xb5, 0x2f, 0xfd];
    assert!(!content.windows(4).any(|part| part == b"secr" || part == zstd_magic));
    assert_eq!(times(&master, &Selection { time_ms: 10..=14, ..all("a") }).await, [10, 12, 14]);
    assert_eq!(times(&master, &Selection { keys: &[3, 4], ..all("b") }).await, [3]);
    assert_eq!(PLAIN.partitions(operations), ["a".to_owned(), "b".to_owned()].into());
    assert!(JOINED.partitions(operations).is_empty());
}

#[tokio::test]
async fn full_queue_throttles_and_stores_the_rest() {
    let master = Master::start().await;
    let large = Record { data: vec![0; 7 << 20].into(), ..record("a", 0) };
    let appends = (0..5).map(|_| PLAIN.append(&master.operations, vec![large.clone()]));
    let outcomes = futures::future::join_all(appends).await;
    assert!(
        matches!(outcomes[..], [Ok(()), Ok(()), Ok(()), Ok(()), Err(ChunkError::Throttled)]),
        "{outcomes:?}"
    );
    assert_eq!(times(&master, &all("a")).await.len(), 4);
    let outcome = PLAIN.append(&master.operations, vec![large.clone(), large]).await;
    assert!(matches!(outcome, Err(ChunkError::TooLarge)));
}

#[tokio::test]
async fn compaction_keeps_records_and_spares_readers() {
    let master = Master::start().await;
    let operations = &master.operations;
    let mut early = PLAIN.follow(operations);
    let mut late = PLAIN.follow(operations);
    for at_ms in 0..16 {
        let plain = vec![record("a", at_ms), record("b", at_ms)];
        let joined = vec![record("a", at_ms % 10)];
        futures::try_join!(PLAIN.append(operations, plain), JOINED.append(operations, joined)).unwrap();
    }
    assert_eq!(early.poll(operations, |partition| partition == "a").len(), 16);
    let listed = PLAIN.list(operations, Consistency::Stale, &all("a")).await.unwrap();
    let mut maintenance = Maintenance::new(&PLAIN, operations);
    maintenance.compact(later_ms(&master)).await.unwrap();
    assert_eq!(usage(operations, "plain").chunks, 1);
    assert_eq!(times(&master, &all("a")).await, Vec::from_iter(0..16));
    assert!(early.poll(operations, |_| true).is_empty() && !early.has_missed());
    assert!(late.poll(operations, |_| true).is_empty() && late.has_missed());

    maintenance.delete_retired(operations.replica().now().0).await.unwrap();
    assert_eq!(listed[0].load(operations).await.unwrap()[..], [record("a", 0)]);
    maintenance.delete_retired(later_ms(&master)).await.unwrap();
    assert_eq!(objects(&master).await.len(), 1 + 16);
    assert!(listed[1].load(operations).await.is_err());

    Maintenance::new(&JOINED, operations).compact(later_ms(&master)).await.unwrap();
    let [joined] = JOINED.read(operations, &all("a")).await.unwrap().try_into().unwrap();
    assert_eq!(joined.data.len(), 16 * "secret 0;".len());
}

#[tokio::test]
async fn cache_releases_only_the_blocks_of_deleted_chunks() {
    let master = Master::start().await;
    let operations = &master.operations;
    let expiring = format!("expires-{DAY_MS}");
    let mut cached = Vec::new();
    for partition in [expiring.as_str(), "a"] {
        PLAIN.append(operations, vec![record(partition, 1)]).await.unwrap();
        let blocks = PLAIN.list(operations, Consistency::Stale, &all(partition)).await.unwrap();
        cached.push(Arc::downgrade(&blocks[0].load(operations).await.unwrap()));
    }
    let are_cached = || cached.iter().map(|records| records.strong_count() > 0).collect::<Vec<_>>();
    assert_eq!(are_cached(), [true, true]);

    Maintenance::new(&PLAIN, operations).expire(later_ms(&master)).await.unwrap();
    assert_eq!(usage(operations, "plain").chunks, 1);
    assert_eq!(are_cached(), [false, true]);
}

#[tokio::test]
async fn expiry_removes_only_expired_records() {
    let master = Master::start().await;
    let operations = &master.operations;
    let expiring = format!("expires-{DAY_MS}");
    PLAIN.append(operations, vec![record(&expiring, 1)]).await.unwrap();
    let mixed = vec![record(&expiring, 2), record(&expiring, DAY_MS), record("a", 3)];
    PLAIN.append(operations, mixed).await.unwrap();
    let mut maintenance = Maintenance::new(&PLAIN, operations);
    maintenance.expire(later_ms(&master)).await.unwrap();
    assert_eq!(times(&master, &all(&expiring)).await, [2, DAY_MS]);
    maintenance.expire(later_ms(&master) + DAY_MS).await.unwrap();
    assert_eq!(times(&master, &all(&expiring)).await, [DAY_MS]);
    assert_eq!(times(&master, &all("a")).await, [3]);
}

#[tokio::test]
async fn budget_evicts_the_oldest_and_throttles_until_then() {
    let master = Master::start().await;
    let operations = &master.operations;
    for at_ms in 1..=5 {
        PLAIN.append(operations, vec![record("a", at_ms)]).await.unwrap();
    }
    let chunk_bytes = usage(operations, "plain").stored_bytes / 5;
    set_budget(operations, "plain", 2 * chunk_bytes);
    assert!(matches!(PLAIN.append(operations, vec![record("a", 6)]).await, Err(ChunkError::Throttled)));
    Maintenance::new(&PLAIN, operations).evict(0).await.unwrap();
    assert_eq!(usage(operations, "plain").evicted_bytes, 3 * chunk_bytes);
    PLAIN.append(operations, vec![record("a", 7)]).await.unwrap();
    assert_eq!(times(&master, &all("a")).await, [4, 5, 7]);
}

#[tokio::test]
async fn only_the_largest_partition_is_throttled_and_evicted() {
    let master = Master::start().await;
    let operations = &master.operations;
    PLAIN.append(operations, vec![record("quiet", 1)]).await.unwrap();
    PLAIN.append(operations, vec![record("quiet", 2), record("noisy", 2)]).await.unwrap();
    for at_ms in 3..=30 {
        PLAIN.append(operations, vec![record("noisy", at_ms)]).await.unwrap();
    }

    let budget_bytes = usage(operations, "plain").stored_bytes / 3;
    set_budget(operations, "plain", budget_bytes);
    assert!(matches!(PLAIN.append(operations, vec![record("noisy", 31)]).await, Err(ChunkError::Throttled)));
    PLAIN.append(operations, vec![record("quiet", 31)]).await.unwrap();

    Maintenance::new(&PLAIN, operations).evict(operations.replica().now().0 + MINUTE_MS).await.unwrap();
    assert!(usage(operations, "plain").stored_bytes <= budget_bytes);
    assert_eq!(times(&master, &all("quiet")).await, [1, 2, 31]);
    assert_eq!(times(&master, &all("noisy")).await, Vec::from_iter(24..=30));

    let alarms = operations.health().alarms;
    assert!(alarms.iter().any(|alarm| alarm.message.contains("noisy")), "{alarms:?}");
}

#[tokio::test]
async fn sweep_deletes_own_orphans_and_a_lost_object_fails_reads() {
    let master = Master::start().await;
    let operations = &master.operations;
    let blobs = master.operations.blobs().unwrap();
    PLAIN.append(operations, vec![record("a", 1)]).await.unwrap();
    let [named] = objects(&master).await.try_into().unwrap();
    let orphan = Path::from(format!("{named}0"));
    let foreign = Path::from("chunks/plain/0-other/1");
    for path in [&orphan, &foreign] {
        blobs.put(path, "x".into()).await.unwrap();
    }
    let mut maintenance = Maintenance::new(&PLAIN, operations);
    maintenance.sweep().await.unwrap();
    assert_eq!(objects(&master).await.len(), 3);
    maintenance.sweep().await.unwrap();
    assert_eq!(objects(&master).await, [named.clone(), foreign]);

    blobs.delete(&named).await.unwrap();
    maintenance.remove_lost().await.unwrap();
    assert!(matches!(PLAIN.read(operations, &all("a")).await, Err(ChunkError::Blob { .. })));
}
