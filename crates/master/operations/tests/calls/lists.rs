//! Tests of task list filters and pagination.

use crate::world::{World, assert_rejected, id, ids, launch, run, service};
use barque_model::{DesiredStatus, LaunchType, TaskId};
use barque_operations::run_task::{Launch, RunTask};
use barque_operations::task::TaskFilter;
use barque_operations::{Consistency, OperationError, Page};
use expect_test::expect;

async fn list(
    world: &World,
    filter: &TaskFilter,
    page: &Page,
) -> Result<(Vec<TaskId>, Option<String>), OperationError> {
    let listed = world.operations.list_tasks(None, filter, page, Consistency::Linearizable).await?;
    Ok((listed.items.iter().map(|view| view.task.id).collect(), listed.next))
}

async fn all(world: &World, filter: TaskFilter) -> Vec<TaskId> {
    list(world, &filter, &Page::default()).await.expect("filter is valid").0
}

#[tokio::test]
async fn list_tasks_applies_filters() {
    let world = World::new().await;
    let web = ids(&world.run(run(4), None).await.unwrap());
    barque_test_support::master::define(
        world.replica(),
        barque_test_support::master::spec("web-2", 10, 10, &[]),
    )
    .await;
    let by_me = Launch { started_by: Some("me".into()), ..launch() };
    let mine = RunTask { task_definition: "web-2".into(), launch: by_me, ..run(1) };
    let mine = ids(&world.run(mine, None).await.unwrap());
    world.stop(web[0]).await;

    assert_eq!(all(&world, TaskFilter::default()).await.len(), 4, "only tasks with desired status RUNNING");
    let stopped = TaskFilter { desired_status: Some(DesiredStatus::Stopped), ..TaskFilter::default() };
    assert_eq!(all(&world, stopped).await, [web[0]]);
    let any = TaskFilter { desired_status: None, ..TaskFilter::default() };
    assert_eq!(all(&world, any.clone()).await.len(), 5);
    let family = TaskFilter { family: Some("web".into()), ..any.clone() };
    assert_eq!(all(&world, family).await.len(), 4);
    let started_by = TaskFilter { started_by: Some("me".into()), ..any.clone() };
    assert_eq!(all(&world, started_by.clone()).await, mine);
    let external = TaskFilter { launch_type: Some(LaunchType::External), ..any.clone() };
    assert!(all(&world, external).await.is_empty());
    let mut counts = 0;
    for instance in [id(1), "i-2".to_owned()] {
        counts += all(&world, TaskFilter { instance: Some(instance), ..any.clone() }).await.len();
    }
    assert_eq!(counts, 5);
    world.operations.create_service(&world.caller, None, service("site", 1), None).await.unwrap();
    let of_service = TaskFilter { service: Some("site".into()), ..any.clone() };
    assert!(all(&world, of_service).await.is_empty(), "no reconciler runs in this test");

    let first = Page::default();
    let two = TaskFilter { family: Some("web".into()), ..started_by };
    assert_rejected(
        list(&world, &two, &first).await,
        expect!["InvalidParameter: startedBy cannot be combined with another filter."],
    );
    assert_rejected(
        list(&world, &TaskFilter { service: Some("nope".into()), ..any.clone() }, &first).await,
        expect!["ServiceNotFound: Service not found."],
    );
    assert_rejected(
        list(&world, &TaskFilter { instance: Some("nope".into()), ..any.clone() }, &first).await,
        expect!["InvalidParameter: The specified container instance was not found."],
    );
    assert_rejected(
        list(&world, &any, &Page { limit: 10, token: Some("zz".into()) }).await,
        expect!["InvalidParameter: Invalid token: nextToken must come from the previous response."],
    );
    let foreign = Page { limit: 10, token: Some(hex::encode("web:1")) };
    assert_rejected(
        list(&world, &any, &foreign).await,
        expect!["InvalidParameter: Invalid token: nextToken must come from the previous response."],
    );
}

#[tokio::test]
async fn pagination_is_complete_while_tasks_are_added() {
    let world = World::new().await;
    let before: Vec<TaskId> = ids(&world.run(run(10), None).await.unwrap());
    let filters = [
        TaskFilter::default(),
        TaskFilter { instance: Some(id(1)), ..TaskFilter::default() },
        TaskFilter { family: Some("web".into()), ..TaskFilter::default() },
    ];
    for filter in filters {
        let expected = all(&world, filter.clone()).await;
        let mut seen = Vec::new();
        let mut page = Page { limit: 3, token: None };
        loop {
            let (tasks, next) = list(&world, &filter, &page).await.unwrap();
            assert!(tasks.len() <= 3);
            seen.extend(tasks);
            // A task added during pagination may or may not be listed, but must not affect the others.
            world.run(run(1), None).await.unwrap();
            let Some(next) = next else { break };
            page.token = Some(next);
        }
        assert!(expected.iter().all(|task| seen.contains(task)));
        assert!(seen.is_sorted_by(|a, b| a < b), "each task appears once, in order");
    }
    assert!(before.iter().all(|task| world.replica().with_state(|state| state.task(*task).is_some())));
}
