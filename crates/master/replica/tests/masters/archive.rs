//! Tasks that have left the state, and what happened.

use crate::fixture::{Masters, accept, create_cluster, define, name, register_instance, spec, until};
use barque_model::{InstanceId, TaskId, TaskStatus, Timestamp};
use barque_replica::{ArchiveSearch, PastEventSearch, Replica};
use barque_state::builder::{new_task, task_report};
use barque_state::command::{ForgetStoppedTasks, ReportTasks, StartTasks};
use barque_state::{Command, Output};

/// Runs tasks with these numbers to their end, and lets the state forget them.
async fn run_and_forget(replica: &Replica, numbers: std::ops::Range<u128>) {
    let web = define(replica, spec("web", 1, 6, &[])).await;
    let tasks = numbers.clone().map(|number| new_task(number, &web, InstanceId(1))).collect();
    let start = StartTasks { cluster: name("default"), tasks, token: None };
    let started = accept(replica, Command::StartTasks(start)).await;
    assert!(matches!(started, Output::Tasks { refused, .. } if refused.is_empty()));
    let reports = numbers.map(|number| task_report(TaskId(number), TaskStatus::Stopped)).collect();
    accept(replica, Command::ReportTasks(ReportTasks { instance: InstanceId(1), reports })).await;
    let forget = ForgetStoppedTasks { stopped_before: Timestamp(u64::MAX), count_max: 1000 };
    accept(replica, Command::ForgetStoppedTasks(forget)).await;
    assert_eq!(replica.with_state(|state| state.task_counts()), (0, 0));
}

/// Indexes of the entries that the archive tells of, in words.
async fn told(replica: &Replica) -> Vec<(u64, String)> {
    let search =
        PastEventSearch { since: Timestamp(0), before: None, count_max: 1000, wanted: Box::new(|_| true) };
    let found = replica.archive().search_events(search).await.expect("the archive answers");
    found.events.into_iter().map(|event| (event.index, event.message)).collect()
}

async fn archived(replica: &Replica) -> Vec<u128> {
    let search = ArchiveSearch {
        cluster: name("default"),
        since: Timestamp(0),
        before: None,
        count_max: 1000,
        wanted: Box::new(|_| true),
    };
    let found = replica.archive().search(search).await.expect("the archive answers");
    let mut numbers: Vec<u128> = found.tasks.iter().map(|task| task.id.0).collect();
    numbers.sort_unstable();
    numbers
}

/// A master can end between letting a task go and having it on the disk: here the whole archive is lost with it.
#[tokio::test]
async fn what_the_archive_had_not_on_disk_comes_back_with_the_log() {
    let mut masters = Masters::one().await;
    accept(masters.only(), create_cluster("default")).await;
    accept(masters.only(), register_instance(1, 1000, 1000)).await;
    run_and_forget(masters.only(), 1..21).await;
    assert_eq!(archived(masters.only()).await, (1..21).collect::<Vec<_>>());
    let known = told(masters.only()).await;
    assert!(known.iter().any(|(_, message)| message.contains("has stopped")), "{known:?}");

    masters.stop(1).await;
    std::fs::remove_dir_all(masters.data_dir(1).join("archive")).expect("it was there");
    masters.start(1).await;
    masters.leader().await;
    assert_eq!(archived(masters.only()).await, (1..21).collect::<Vec<_>>());
    assert_eq!(told(masters.only()).await, known);
}

#[tokio::test]
async fn what_the_log_has_lost_to_a_snapshot_is_in_the_archive() {
    let mut masters = Masters::founded(1, |config| {
        config.snapshot_every_entries = 20;
        config.log_entries_kept = 0;
    })
    .await;
    accept(masters.only(), create_cluster("default")).await;
    accept(masters.only(), register_instance(1, 1000, 1000)).await;
    run_and_forget(masters.only(), 1..21).await;
    for number in 0..40 {
        accept(masters.only(), create_cluster(&format!("c-{number}"))).await;
    }
    until("the log is purged", || masters.only().consensus().status().purged_index.filter(|at| *at > 10))
        .await;
    masters.stop(1).await;
    masters.start(1).await;
    masters.leader().await;
    run_and_forget(masters.only(), 31..34).await;
    assert_eq!(archived(masters.only()).await, (1..21).chain(31..34).collect::<Vec<_>>());
}
