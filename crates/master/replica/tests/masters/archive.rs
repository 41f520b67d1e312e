//! The archive of stopped tasks and events.

use barque_model::{InstanceId, TaskId, TaskStatus, Timestamp};
use barque_replica::{ArchiveSearch, PastEventSearch, Replica};
use barque_state::builder::{new_task, task_report};
use barque_state::command::{PurgeStoppedTasks, ReportTasks, StartTasks};
use barque_state::{Command, Output};
use barque_test_support::master::{Masters, accept, create_cluster, define, name, register_instance, spec};
use barque_test_support::wait;

/// Runs tasks with these IDs to completion and evicts them from the state.
async fn run_and_evict(replica: &Replica, numbers: std::ops::Range<u128>) {
    let web = define(replica, spec("web", 1, 6, &[])).await;
    let tasks = numbers.clone().map(|number| new_task(number, &web, InstanceId(1))).collect();
    let start = StartTasks { cluster: name("default"), tasks, token: None };
    let started = accept(replica, Command::StartTasks(start)).await;
    assert!(matches!(started, Output::Tasks { rejected, .. } if rejected.is_empty()));
    let reports = numbers.map(|number| task_report(TaskId(number), TaskStatus::Stopped)).collect();
    accept(replica, Command::ReportTasks(ReportTasks { instance: InstanceId(1), reports })).await;
    let forget = PurgeStoppedTasks { stopped_before: Timestamp(u64::MAX), count_max: 1000 };
    accept(replica, Command::PurgeStoppedTasks(forget)).await;
    assert_eq!(replica.with_state(|state| state.task_counts()), (0, 0));
}

/// Returns the entry index and message of each archived event.
async fn archived_events(replica: &Replica) -> Vec<(u64, String)> {
    let search =
        PastEventSearch { since: Timestamp(0), before: None, count_max: 1000, filter: Box::new(|_| true) };
    let found = replica.archive().search_events(search).await.expect("the search succeeds");
    found.events.into_iter().map(|event| (event.index, event.message)).collect()
}

async fn archived(replica: &Replica) -> Vec<u128> {
    let search = ArchiveSearch {
        cluster: name("default"),
        since: Timestamp(0),
        before: None,
        count_max: 1000,
        filter: Box::new(|_| true),
    };
    let found = replica.archive().search(search).await.expect("the search succeeds");
    let mut numbers: Vec<u128> = found.tasks.iter().map(|task| task.id.0).collect();
    numbers.sort_unstable();
    numbers
}

/// A master can crash between evicting a task and archiving it. This test simulates that by deleting the
/// whole archive.
#[tokio::test]
async fn archive_is_rebuilt_from_log() {
    let mut masters = Masters::one().await;
    accept(masters.only(), create_cluster("default")).await;
    accept(masters.only(), register_instance(1, 1000, 1000)).await;
    run_and_evict(masters.only(), 1..21).await;
    assert_eq!(archived(masters.only()).await, (1..21).collect::<Vec<_>>());
    let known = archived_events(masters.only()).await;
    assert!(known.iter().any(|(_, message)| message.contains("has stopped")), "{known:?}");

    masters.stop(1).await;
    std::fs::remove_dir_all(masters.data_dir(1).join("archive")).expect("the archive is removed");
    masters.start(1).await;
    masters.leader().await;
    assert_eq!(archived(masters.only()).await, (1..21).collect::<Vec<_>>());
    assert_eq!(archived_events(masters.only()).await, known);
}

#[tokio::test]
async fn archive_survives_log_compaction() {
    let mut masters = Masters::bootstrap(1, |config| {
        config.snapshots.log_bytes_min = 10 << 10;
        config.snapshots.log_entries_kept_max = Some(0);
    })
    .await;
    accept(masters.only(), create_cluster("default")).await;
    accept(masters.only(), register_instance(1, 1000, 1000)).await;
    run_and_evict(masters.only(), 1..21).await;
    for number in 0..40 {
        accept(masters.only(), create_cluster(&format!("c-{number}"))).await;
    }
    wait::until_some("the log is purged", || {
        masters.only().consensus().status().purged_index.filter(|at| *at > 10)
    })
    .await;
    masters.stop(1).await;
    masters.start(1).await;
    masters.leader().await;
    run_and_evict(masters.only(), 31..34).await;
    assert_eq!(archived(masters.only()).await, (1..21).chain(31..34).collect::<Vec<_>>());
}
