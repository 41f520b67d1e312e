use super::*;
use crate::archive::key::TaskPosition;
use barque_model::ChainedRecord;
use barque_model::TaskId;
use barque_state::builder::Builder;
use tempfile::TempDir;

const LIMITS: ArchiveLimits =
    ArchiveLimits { retention: Duration::MAX, tasks_max: 100, events_max: 100, calls_max: 100 };

/// Returns stopped tasks whose ID and stop time (Unix milliseconds) are the given numbers.
fn tasks(numbers: impl IntoIterator<Item = u64>) -> Vec<Arc<Task>> {
    let mut world = Builder::new("default");
    let instance = world.instance(1, "a", 2048, 4096);
    let web = world.definition("web", 128, 64, &[]);
    let id = world.task(1, &web, instance);
    let task = world.state().task(id).expect("the task should have been started").clone();
    let stopped = |number: u64| {
        let mut task = Task::clone(&task);
        task.id = TaskId(number.into());
        task.times.stopped_at = Some(Timestamp(number));
        Arc::new(task)
    };
    numbers.into_iter().map(stopped).collect()
}

fn new_writer(dir: &TempDir, limits: ArchiveLimits) -> ArchiveWriter {
    ArchiveWriter::new(dir.path().join("archive"), limits, Arc::default())
}

fn numbers(tasks: &[Arc<Task>]) -> Vec<u128> {
    tasks.iter().map(|task| task.id.0).collect()
}

fn search(before: Option<TaskPosition>, since: u64, count_max: usize) -> ArchiveSearch {
    let cluster = ClusterName::new("default").expect("a name");
    let is_even = |task: &Task| task.id.0.is_multiple_of(2);
    ArchiveSearch { cluster, since: Timestamp(since), before, count_max, filter: Box::new(is_even) }
}

#[test]
fn pages_run_from_newest_to_oldest() {
    let dir = TempDir::new().expect("a directory");
    let mut writer = new_writer(&dir, ArchiveLimits { tasks_max: 10_000, ..LIMITS });
    writer.add_tasks(&tasks(1..=1000));
    let page = writer.with_store(|store| store.search(&search(None, 0, 3))).expect("the search succeeds");
    assert_eq!(numbers(&page.tasks), [1000, 998, 996]);
    let page =
        writer.with_store(|store| store.search(&search(page.next, 990, 9))).expect("the search succeeds");
    assert_eq!((numbers(&page.tasks), page.next), (vec![994, 992, 990], None));
    let page = writer.with_store(|store| store.search(&search(None, 0, 9999))).expect("the search succeeds");
    assert_eq!(page.tasks.len(), 500);
}

#[test]
fn deduplicates_tasks_across_restart() {
    let dir = TempDir::new().expect("a directory");
    let mut first = new_writer(&dir, LIMITS);
    first.add_tasks(&tasks(1..=50));
    drop(first);
    let mut second = new_writer(&dir, LIMITS);
    second.add_tasks(&tasks(41..=60));
    assert_eq!(second.open_store().expect("the store opens").count, 60);
    let cluster = ClusterName::new("default").expect("a name");
    let ids = 50..=50;
    let found = second.with_store(|store| store.find(&cluster, &ids)).expect("the lookup succeeds");
    assert_eq!(found, tasks([50]));
}

#[test]
fn trims_tasks_by_count_and_age() {
    let dir = TempDir::new().expect("a directory");
    let mut writer = new_writer(&dir, LIMITS);
    writer.write(&WriteBatch { tasks: tasks(1..=1500), ..WriteBatch::default() });
    let page = writer.with_store(|store| store.search(&search(None, 0, 9999))).expect("the search succeeds");
    assert_eq!((page.tasks.len(), numbers(&page.tasks).last().copied()), (50, Some(1402)));
    writer.limits.retention = Duration::from_secs(60);
    writer.trim();
    assert_eq!(writer.open_store().expect("the store opens").count, 0);
    assert_eq!(
        writer.with_store(|store| store.records.first::<&[u8]>(.., 9)).expect("the read succeeds"),
        []
    );
}

#[test]
fn quarantines_corrupt_archive_and_starts_new_one() {
    let dir = TempDir::new().expect("a directory");
    let mut first = new_writer(&dir, LIMITS);
    first.add_tasks(&tasks(1..=50));
    first.with_store(|store| store.records.sync()).expect("the sync succeeds");
    drop(first);
    let data = dir.path().join("archive/db");
    let length = std::fs::metadata(&data).expect("sled's file").len();
    std::fs::write(&data, vec![0xa5; usize::try_from(length).expect("a small file")])
        .expect("the file is overwritten");
    std::fs::write(dir.path().join("archive/conf"), b"no configuration").expect("the file is overwritten");

    let mut second = new_writer(&dir, LIMITS);
    second.add_tasks(&tasks(51..=60));
    assert_eq!(second.open_store().expect("the store opens").count, 10);
    assert!(dir.path().join("archive.damaged").exists());
}

/// Returns one event per index, with the index as its time in Unix milliseconds.
fn events(indexes: RangeInclusive<u64>) -> Vec<PastEvent> {
    let event = |index: u64| PastEvent {
        index,
        ordinal: 0,
        at: Timestamp(index),
        principal: "barque:controller".into(),
        cluster: None,
        kind: "TaskStopped".into(),
        concerns: vec![index.to_string()],
        message: format!("event {index}"),
    };
    indexes.map(event).collect()
}

fn indexes(
    writer: &mut ArchiveWriter,
    since: u64,
    before: Option<(Timestamp, u64, u32)>,
    count_max: usize,
) -> Vec<u64> {
    let search = PastEventSearch { since: Timestamp(since), before, count_max, filter: Box::new(|_| true) };
    let page = writer.with_store(|store| store.search_events(&search)).expect("the search succeeds");
    page.events.iter().map(|event| event.index).collect()
}

#[test]
fn deduplicates_events_across_restart() {
    let dir = TempDir::new().expect("a directory");
    let mut first = new_writer(&dir, LIMITS);
    first.with_store(|store| store.add_events(&events(1..=50))).expect("the events are stored");
    drop(first);
    let mut second = new_writer(&dir, LIMITS);
    second.with_store(|store| store.add_events(&events(41..=60))).expect("the events are stored");
    assert_eq!(second.open_store().expect("the store opens").events.count(), 60);
    assert_eq!(indexes(&mut second, 58, None, 9), [60, 59, 58]);
    assert_eq!(indexes(&mut second, 0, Some((Timestamp(10), 10, 0)), 2), [9, 8]);
}

#[test]
fn trims_events_by_count_and_age() {
    let dir = TempDir::new().expect("a directory");
    let mut writer = new_writer(&dir, LIMITS);
    writer.with_store(|store| store.add_events(&events(1..=1500))).expect("the events are stored");
    writer.trim();
    assert_eq!(indexes(&mut writer, 0, None, 9999), (1401..=1500).rev().collect::<Vec<_>>());
    writer.limits.retention = Duration::from_secs(60);
    writer.trim();
    assert_eq!(writer.open_store().expect("the store opens").events.count(), 0);
    assert!(indexes(&mut writer, 0, None, 9999).is_empty());
}

#[test]
fn audit_trail_continues_across_restart_without_gaps() {
    let call = |number: u64| AuditRecord {
        at: Timestamp(number),
        principal: "ann".into(),
        source: String::new(),
        action: format!("ecs:{number}"),
        resources: String::new(),
        outcome: "OK".into(),
        master: "m-1".into(),
        count: 1,
    };
    let calls = |numbers: RangeInclusive<u64>| numbers.map(call).collect::<Vec<_>>();
    let trail = AuditHead::default().chain(calls(1..=150));
    let dir = TempDir::new().expect("a directory");
    let mut first = new_writer(&dir, ArchiveLimits { calls_max: 1000, ..LIMITS });
    first.add_calls(&trail[..100]);
    drop(first);
    // After a restart, the log is reapplied from the newest snapshot.
    let mut second = new_writer(&dir, ArchiveLimits { calls_max: 1000, ..LIMITS });
    second.add_calls(&trail[80..]);
    assert_eq!(second.with_store(|store| store.calls_after(0, 999)).expect("the read succeeds"), trail);
    assert_eq!(
        second.with_store(|store| store.calls_after(98, 2)).expect("the read succeeds"),
        trail[98..100]
    );
    second.limits.calls_max = 20;
    second.trim();
    let detached = trail[110..130].iter().map(|call| ChainedRecord { is_detached: true, ..call.clone() });
    let expected: Vec<_> = detached.chain(trail[130..].iter().cloned()).collect();
    assert_eq!(second.with_store(|store| store.calls_after(0, 999)).expect("the read succeeds"), expected);
}

#[test]
fn flood_of_one_role_keeps_the_records_of_others() {
    let call = |principal: String| AuditRecord {
        at: Timestamp(1),
        principal,
        source: String::new(),
        action: "ecs:TagResource".into(),
        resources: String::new(),
        outcome: "OK".into(),
        master: "m-1".into(),
        count: 1,
    };
    let others = (0..30).map(|_| call("arn:aws:iam::1:user/ann".to_owned()));
    let flood = (0..2000).map(|session| call(format!("arn:aws:sts::1:assumed-role/flood/{session}")));
    let trail = AuditHead::default().chain(others.chain(flood).collect());
    let dir = TempDir::new().expect("a directory");

    // The writer restarts in between, so it has to count the detached records again.
    for part in trail.chunks(700) {
        let mut writer = new_writer(&dir, LIMITS);
        writer.add_calls(part);
        writer.trim();
    }

    let kept =
        new_writer(&dir, LIMITS).with_store(|store| store.calls_after(0, 999)).expect("the read succeeds");
    let numbers: Vec<u64> = kept.iter().map(|call| call.number).collect();
    assert_eq!(numbers, (1..=30).chain(1861..=2030).collect::<Vec<_>>());
}
