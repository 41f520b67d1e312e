use super::*;
use crate::archive::key::Place;
use barque_model::TaskId;
use barque_state::builder::Builder;
use tempfile::TempDir;

const LIMITS: ArchiveLimits =
    ArchiveLimits { kept: Duration::MAX, tasks_max: 100, events_max: 100, calls_max: 100 };

/// Stopped tasks with these numbers; each stopped as many milliseconds after 1970 as its number says.
fn tasks(numbers: impl IntoIterator<Item = u64>) -> Vec<Arc<Task>> {
    let mut world = Builder::new("default");
    let here = world.instance(1, "a", 2048, 4096);
    let web = world.definition("web", 128, 64, &[]);
    let id = world.task(1, &web, here);
    let task = world.state().task(id).expect("it was started").clone();
    let stopped = |number: u64| {
        let mut task = Task::clone(&task);
        task.id = TaskId(number.into());
        task.times.stopped_at = Some(Timestamp(number));
        Arc::new(task)
    };
    numbers.into_iter().map(stopped).collect()
}

fn keeper(dir: &TempDir, limits: ArchiveLimits) -> Keeper {
    Keeper::new(dir.path().join("archive"), limits, Arc::default())
}

fn numbers(tasks: &[Arc<Task>]) -> Vec<u128> {
    tasks.iter().map(|task| task.id.0).collect()
}

fn search(before: Option<Place>, since: u64, count_max: usize) -> ArchiveSearch {
    let cluster = ClusterName::new("default").expect("a name");
    let is_even = |task: &Task| task.id.0.is_multiple_of(2);
    ArchiveSearch { cluster, since: Timestamp(since), before, count_max, wanted: Box::new(is_even) }
}

#[test]
fn pages_go_from_the_youngest_to_the_oldest_asked_for() {
    let dir = TempDir::new().expect("a directory");
    let mut keeper = keeper(&dir, ArchiveLimits { tasks_max: 10_000, ..LIMITS });
    keeper.keep(&tasks(1..=1000));
    let page = keeper.attempt(|open| open.search(&search(None, 0, 3))).expect("it answers");
    assert_eq!(numbers(&page.tasks), [1000, 998, 996]);
    let page = keeper.attempt(|open| open.search(&search(page.next, 990, 9))).expect("it answers");
    assert_eq!((numbers(&page.tasks), page.next), (vec![994, 992, 990], None));
    let page = keeper.attempt(|open| open.search(&search(None, 0, 9999))).expect("it answers");
    assert_eq!(page.tasks.len(), 500);
}

#[test]
fn a_task_that_is_archived_twice_is_one_also_after_a_restart() {
    let dir = TempDir::new().expect("a directory");
    let mut first = keeper(&dir, LIMITS);
    first.keep(&tasks(1..=50));
    drop(first);
    let mut second = keeper(&dir, LIMITS);
    second.keep(&tasks(41..=60));
    assert_eq!(second.opened().expect("it is open").count, 60);
    let (cluster, ids) = (ClusterName::new("default").expect("a name"), 50..=50);
    let found = second.attempt(|open| open.find(&cluster, &ids)).expect("it answers");
    assert_eq!(found, tasks([50]));
}

#[test]
fn the_oldest_go_when_there_are_too_many_or_they_are_too_old() {
    let dir = TempDir::new().expect("a directory");
    let mut keeper = keeper(&dir, LIMITS);
    keeper.write(&News { tasks: tasks(1..=1500), ..News::default() });
    let page = keeper.attempt(|open| open.search(&search(None, 0, 9999))).expect("it answers");
    assert_eq!((page.tasks.len(), numbers(&page.tasks).last().copied()), (50, Some(1402)));
    keeper.limits.kept = Duration::from_secs(60);
    keeper.trim();
    assert_eq!(keeper.opened().expect("it is open").count, 0);
    assert_eq!(keeper.attempt(|open| open.records.first::<&[u8]>(.., 9)).expect("it answers"), []);
}

#[test]
fn a_damaged_archive_is_put_aside_and_begun_anew() {
    let dir = TempDir::new().expect("a directory");
    let mut first = keeper(&dir, LIMITS);
    first.keep(&tasks(1..=50));
    first.attempt(|open| open.records.sync()).expect("it is synced");
    drop(first);
    let data = dir.path().join("archive/db");
    let length = std::fs::metadata(&data).expect("sled's file").len();
    std::fs::write(&data, vec![0xa5; usize::try_from(length).expect("a small file")]).expect("written over");
    std::fs::write(dir.path().join("archive/conf"), b"no configuration").expect("written over");

    let mut second = keeper(&dir, LIMITS);
    second.keep(&tasks(51..=60));
    assert_eq!(second.opened().expect("it is open").count, 10);
    assert!(dir.path().join("archive.damaged").exists());
}

/// Events of these entries; each happened as many milliseconds after 1970 as its index says.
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
    keeper: &mut Keeper,
    since: u64,
    before: Option<(Timestamp, u64, u32)>,
    count_max: usize,
) -> Vec<u64> {
    let search = PastEventSearch { since: Timestamp(since), before, count_max, wanted: Box::new(|_| true) };
    let page = keeper.attempt(|open| open.search_events(&search)).expect("it answers");
    page.events.iter().map(|event| event.index).collect()
}

#[test]
fn an_event_that_is_told_again_after_a_restart_is_one() {
    let dir = TempDir::new().expect("a directory");
    let mut first = keeper(&dir, LIMITS);
    first.attempt(|open| open.keep_events(&events(1..=50))).expect("they are kept");
    drop(first);
    let mut second = keeper(&dir, LIMITS);
    second.attempt(|open| open.keep_events(&events(41..=60))).expect("they are kept");
    assert_eq!(second.opened().expect("it is open").events.count(), 60);
    assert_eq!(indexes(&mut second, 58, None, 9), [60, 59, 58]);
    assert_eq!(indexes(&mut second, 0, Some((Timestamp(10), 10, 0)), 2), [9, 8]);
}

#[test]
fn the_oldest_events_go_when_there_are_too_many_or_they_are_too_old() {
    let dir = TempDir::new().expect("a directory");
    let mut keeper = keeper(&dir, LIMITS);
    keeper.attempt(|open| open.keep_events(&events(1..=1500))).expect("they are kept");
    keeper.trim();
    assert_eq!(indexes(&mut keeper, 0, None, 9999), (1401..=1500).rev().collect::<Vec<_>>());
    keeper.limits.kept = Duration::from_secs(60);
    keeper.trim();
    assert_eq!(keeper.opened().expect("it is open").events.count(), 0);
    assert!(indexes(&mut keeper, 0, None, 9999).is_empty());
}

#[test]
fn the_audit_trail_goes_on_after_a_restart_without_a_gap_or_a_repeat() {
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
    let mut first = keeper(&dir, ArchiveLimits { calls_max: 1000, ..LIMITS });
    first.chain(&trail[..100]);
    drop(first);
    // The log is applied again from the newest snapshot on.
    let mut second = keeper(&dir, ArchiveLimits { calls_max: 1000, ..LIMITS });
    second.chain(&trail[80..]);
    assert_eq!(second.attempt(|open| open.calls_after(0, 999)).expect("it answers"), trail);
    assert_eq!(second.attempt(|open| open.calls_after(98, 2)).expect("it answers"), trail[98..100]);
    second.limits.calls_max = 20;
    second.trim();
    assert_eq!(second.attempt(|open| open.calls_after(0, 999)).expect("it answers"), trail[130..]);
}
