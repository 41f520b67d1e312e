//! Tests of stopped tasks, including archived ones.

use crate::world::{World, assert_rejected, ids, run};
use barque_model::{TaskId, TaskStatus, Timestamp};
use barque_operations::history::StoppedFilter;
use barque_operations::{Consistency, Page};
use barque_state::Command;
use barque_state::command::PurgeStoppedTasks;
use barque_test_support::master::accept;
use expect_test::expect;

async fn evict_stopped(world: &World, count_max: u32) {
    let forget = PurgeStoppedTasks { stopped_before: Timestamp(u64::MAX), count_max };
    accept(world.replica(), Command::PurgeStoppedTasks(forget)).await;
}

/// Lists all stopped tasks in pages of two.
async fn stopped(world: &World, filter: &StoppedFilter) -> Vec<TaskId> {
    let mut page = Page { limit: 2, token: None };
    let mut found = Vec::new();
    loop {
        let listed =
            world.operations.list_stopped_tasks(None, filter, &page, Consistency::Linearizable).await;
        let listed = listed.expect("archive is readable");
        assert!(listed.items.len() <= 2);
        found.extend(listed.items.iter().map(|view| view.task.id));
        page.token = listed.next;
        if page.token.is_none() {
            return found;
        }
    }
}

#[tokio::test]
async fn lists_stopped_tasks_from_state_and_archive_newest_first() {
    let world = World::new().await;
    let mut tasks = ids(&world.run(run(5), None).await.unwrap());
    for task in &tasks {
        world.report(*task, TaskStatus::Stopped).await;
    }
    // Tasks that stopped in the same millisecond are ordered by ID.
    let stopped_at = |id: &TaskId| {
        world.replica().with_state(|state| (state.task(*id).and_then(|task| task.times.stopped_at), *id))
    };
    tasks.sort_by_key(stopped_at);
    tasks.reverse();
    for evicted in [0, 3, 2] {
        evict_stopped(&world, evicted).await;
        assert_eq!(stopped(&world, &StoppedFilter::default()).await, tasks);
    }
    let family = |name: &str| StoppedFilter { family: Some(name.to_owned()), ..StoppedFilter::default() };
    assert_eq!(stopped(&world, &family("web")).await, tasks);
    assert_eq!(stopped(&world, &family("other")).await, []);
    assert_eq!(stopped(&world, &StoppedFilter { since: Timestamp(u64::MAX), ..family("web") }).await, []);
}

#[tokio::test]
async fn archived_task_is_found_but_cannot_be_stopped() {
    let world = World::new().await;
    let task = ids(&world.run(run(1), None).await.unwrap())[0];
    world.report(task, TaskStatus::Stopped).await;
    evict_stopped(&world, 1).await;
    let id = task.to_string();
    for text in [&id, &id[..8]] {
        let found = world.operations.find_task(None, text, Consistency::Linearizable).await.unwrap();
        assert_eq!(found.task.id, task);
    }
    let stop = world.operations.stop_task(&world.caller, None, &id, None).await;
    assert_rejected(stop, expect!["InvalidParameter: The referenced task was not found."]);
}
