//! Tests of `RunTask`.

use crate::world::{World, assert_rejected, failures, id, ids, launch, run};
use barque_model::placement::BinpackField;
use barque_model::task::ContainerOverride;
use barque_model::{InstanceId, PlacementConstraint, PlacementStrategy, Tag, TaskOverride, TaskStatus};
use barque_operations::run_task::{Launch, RunTask};
use barque_test_support::master::{accept, define, register_instance, spec};
use expect_test::expect;

#[tokio::test]
async fn places_tasks_as_pending() {
    let world = World::new().await;
    let request = RunTask {
        placement_strategy: vec![PlacementStrategy::Binpack(BinpackField::Cpu)],
        launch: Launch { started_by: Some("me".into()), ..launch() },
        ..run(10)
    };
    let started = world.run(request, None).await.unwrap();
    assert_eq!(started.failures, []);
    assert_eq!(started.tasks.len(), 10);
    let instances: Vec<InstanceId> = started.tasks.iter().filter_map(|view| view.task.instance).collect();
    assert!(
        instances.iter().all(|instance| *instance == instances[0]),
        "all tasks are packed onto one instance"
    );
    let task = &started.tasks[0].task;
    assert_eq!(task.last_status, TaskStatus::Pending);
    assert_eq!((task.group.as_str(), task.started_by.as_str()), ("family:web", "me"));
    assert!(started.tasks[0].arn.starts_with("arn:aws:ecs:us-east-1:000000000000:task/default/"));
}

#[tokio::test]
async fn reports_placement_failure_per_instance() {
    let world = World::new().await;
    accept(world.replica(), register_instance(3, 50, 1000)).await;
    accept(world.replica(), register_instance(4, 1000, 50)).await;
    accept(world.replica(), register_instance(5, 1000, 1000)).await;
    world.disconnect(5).await;
    accept(world.replica(), register_instance(6, 1000, 1000)).await;
    world.operations.set_instances_status(&world.caller, None, &[id(6)], "DRAINING").await.unwrap();
    define(world.replica(), spec("port", 10, 10, &[80])).await;
    // One task on each of the four eligible instances.
    let port = RunTask { task_definition: "port".into(), ..run(4) };
    assert_eq!(world.run(port, None).await.unwrap().tasks.len(), 4);
    for _ in 0..2 {
        world.run(run(10), None).await.unwrap();
    }
    let full = world.run(run(2), None).await.unwrap();
    assert_eq!(full.tasks, []);
    expect![[r#"
        1 RESOURCE:CPU (CPU: 90 free of 100 required)
        2 RESOURCE:CPU (CPU: 90 free of 100 required)
        3 RESOURCE:CPU (CPU: 40 free of 100 required)
        4 RESOURCE:MEMORY (memory: 40 free of 100 required)
        5 AGENT (its agent is not connected)
        6 INACTIVE (status: DRAINING)
    "#]]
    .assert_eq(&failures(&full.failures));
}

#[tokio::test]
async fn racing_calls_report_every_unplaced_task() {
    let world = std::sync::Arc::new(World::new().await);
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..5 {
        let world = std::sync::Arc::clone(&world);
        calls.spawn(async move { world.run(run(7), None).await.unwrap() });
    }
    let calls = calls.join_all().await;
    let started: usize = calls.iter().map(|call| call.tasks.len()).sum();
    assert_eq!(started, 20, "all capacity is used");
    for call in calls {
        assert_eq!(call.tasks.len() < 7, !call.failures.is_empty(), "{:?}", call.failures);
    }
}

#[tokio::test]
async fn client_token_makes_call_idempotent() {
    let world = World::new().await;
    let first = world.run(run(2), Some("t-1")).await.unwrap();
    let again = world.run(run(2), Some("t-1")).await.unwrap();
    assert_eq!(ids(&again), ids(&first));
    let other = world.run(run(2), Some("t-2")).await.unwrap();
    assert_ne!(ids(&other), ids(&first));
    let conflict = world.run(run(3), Some("t-1")).await;
    assert_eq!(
        conflict.as_ref().unwrap_err().resource_ids,
        [first.tasks[0].arn.clone(), first.tasks[1].arn.clone()]
    );
    assert_rejected(conflict, expect!["Conflict: The client token was used before with other parameters."]);

    // A retry succeeds even if the request is no longer valid.
    world.operations.deregister_task_definition(&world.caller, "web:1").await.unwrap();
    assert_rejected(
        world.run(run(2), Some("t-3")).await,
        expect!["Client: Unable to describe task definition."],
    );
    assert_eq!(ids(&world.run(run(2), Some("t-1")).await.unwrap()), ids(&first));
}

#[tokio::test]
async fn retry_returns_original_failures() {
    let world = World::new().await;
    world.disconnect(2).await;
    let before = world.run(run(4), None).await.unwrap();
    let first = world.run(run(10), Some("t")).await.unwrap();
    assert_eq!((first.tasks.len(), first.failures.len()), (6, 2));
    // Capacity that is freed later does not change the response to a retry.
    world.report(before.tasks[0].task.id, TaskStatus::Stopped).await;
    let again = world.run(run(10), Some("t")).await.unwrap();
    assert_eq!((ids(&again), again.failures), (ids(&first), first.failures));
}

#[tokio::test]
async fn truncates_failures_to_closest_instances() {
    let world = World::empty().await;
    define(world.replica(), spec("web", 100, 100, &[])).await;
    for number in 1..=120 {
        // The last 60 instances lack only memory.
        let cpu_units = if number > 60 { 1000 } else { 50 };
        accept(world.replica(), register_instance(number, cpu_units, 50)).await;
    }
    let failures = world.run(run(1), None).await.unwrap().failures;
    let count = |reason: &str| failures.iter().filter(|failure| failure.reason == reason).count();
    assert_eq!((count("RESOURCE:MEMORY"), count("RESOURCE:CPU")), (60, 40));
    assert!(failures.is_sorted_by_key(|failure| &failure.arn));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_duplicates_start_tasks_once() {
    let world = std::sync::Arc::new(World::new().await);
    // There is capacity for only one call. The duplicates must not report a lack of capacity.
    world.disconnect(2).await;
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..40 {
        let world = std::sync::Arc::clone(&world);
        calls.spawn(async move { world.run(run(10), Some("t")).await.unwrap() });
    }
    let calls = calls.join_all().await;
    for call in &calls {
        assert_eq!(ids(call), ids(&calls[0]));
        assert_eq!(call.failures, []);
    }
    assert_eq!(world.replica().with_state(|state| state.tasks().count()), 10);
}

#[tokio::test]
async fn token_is_reusable_if_no_task_started() {
    let world = World::empty().await;
    define(world.replica(), spec("web", 100, 100, &[])).await;
    assert_rejected(
        world.run(run(1), Some("t")).await,
        expect!["InvalidParameter: No Container Instances were found in your cluster."],
    );
    accept(world.replica(), register_instance(1, 50, 50)).await;
    assert_eq!(world.run(run(1), Some("t")).await.unwrap().tasks, []);
    accept(world.replica(), register_instance(2, 1000, 1000)).await;
    assert_eq!(world.run(run(1), Some("t")).await.unwrap().tasks.len(), 1);
}

#[tokio::test]
async fn rejects_invalid_parameters() {
    let world = World::new().await;
    let check = async |request: RunTask, expected: expect_test::Expect| {
        assert_rejected(world.run(request, None).await, expected);
    };
    check(run(0), expect!["InvalidParameter: Count must be between 1 and 10."]).await;
    check(run(11), expect!["InvalidParameter: Count must be between 1 and 10."]).await;
    check(
        RunTask { task_definition: "nope".into(), ..run(1) },
        expect!["Client: Unable to describe task definition."],
    )
    .await;
    check(
        RunTask { task_definition: "web:x".into(), ..run(1) },
        expect!["Client: Invalid revision number. Number: x"],
    )
    .await;
    check(
        RunTask { launch: Launch { started_by: Some("x".repeat(129)), ..launch() }, ..run(1) },
        expect!["InvalidParameter: startedBy cannot be above 128 characters."],
    )
    .await;
    check(
        RunTask { launch: Launch { group: Some("service:web".into()), ..launch() }, ..run(1) },
        expect!["InvalidParameter: The group of a task cannot start with 'service:'."],
    )
    .await;
    check(
        RunTask { launch: Launch { group: Some("x".repeat(256)), ..launch() }, ..run(1) },
        expect!["InvalidParameter: group cannot be above 255 characters."],
    )
    .await;
    let tag = Tag { key: "aws:x".into(), value: String::new() };
    check(
        RunTask { launch: Launch { tags: vec![tag], ..launch() }, ..run(1) },
        expect!["InvalidParameter: Invalid tag key: 'aws:x'"],
    )
    .await;
    let container_override = ContainerOverride { name: "nope".into(), ..ContainerOverride::default() };
    let overrides = TaskOverride { containers: vec![container_override], ..TaskOverride::default() };
    check(
        RunTask { launch: Launch { overrides, ..launch() }, ..run(1) },
        expect![[
            r#"InvalidParameter: Override for container named nope is not a container in the TaskDefinition."#
        ]],
    )
    .await;
}

#[tokio::test]
async fn rejects_invalid_or_excess_placement_rules() {
    let world = World::new().await;
    let check = async |request: RunTask, expected: expect_test::Expect| {
        assert_rejected(world.run(request, None).await, expected);
    };
    let member_of = |text: &str| PlacementConstraint::MemberOf(text.into());
    let any = member_of("attribute:ecs.availability-zone exists");
    check(RunTask { placement_constraints: vec![member_of("a ==")], ..run(1) }, expect!["InvalidParameter: Invalid placement constraint expression: found `a`, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(` (at byte 0)"]).await;
    check(RunTask { placement_constraints: vec![member_of(&"x".repeat(2001))], ..run(1) }, expect!["InvalidParameter: Invalid placement constraint expression: the expression has 2001 characters, at most 2000 are allowed (at byte 0)"]).await;
    check(
        RunTask { placement_constraints: vec![any.clone(); 11], ..run(1) },
        expect!["InvalidParameter: Too many placement constraints: at most 10."],
    )
    .await;
    check(
        RunTask { placement_strategy: vec![PlacementStrategy::Random; 6], ..run(1) },
        expect!["InvalidParameter: Too many placement strategies: at most 5."],
    )
    .await;
    let mut constrained = spec("picky", 10, 10, &[]);
    constrained.placement_constraints = vec![any.clone(); 4];
    define(world.replica(), constrained).await;
    let constrained = RunTask { task_definition: "picky".into(), ..run(1) };
    check(RunTask { placement_constraints: vec![any.clone(); 7], ..constrained.clone() }, expect!["InvalidParameter: Too many placement constraints: at most 10 together with those of the task definition."]).await;
    assert_eq!(
        world
            .run(RunTask { placement_constraints: vec![any; 6], ..constrained }, None)
            .await
            .unwrap()
            .tasks
            .len(),
        1
    );
    let tasks = world.replica().with_state(|state| state.tasks().count());
    assert_eq!(tasks, 1, "rejected calls start no tasks");
}

#[tokio::test]
async fn rejects_invalid_cluster_or_token() {
    let world = World::new().await;
    let run_in = async |cluster: &str, token: &str| {
        world.operations.run_task(&world.caller, Some(cluster), run(1), Some(token)).await
    };
    assert_rejected(run_in("nope", "t").await, expect!["ClusterNotFound: Cluster not found."]);
    assert_rejected(
        run_in("a b", "t").await,
        expect![[
            r#"InvalidParameter: Cluster name should be 1 to 255 letters, digits, hyphens and underscores."#
        ]],
    );
    assert_rejected(
        run_in("default", &"x".repeat(65)).await,
        expect!["InvalidParameter: clientToken must be up to 64 characters of ASCII 33 to 126."],
    );
    assert_rejected(
        run_in("default", "a b").await,
        expect!["InvalidParameter: clientToken must be up to 64 characters of ASCII 33 to 126."],
    );
    world.operations.create_cluster(&world.caller, Some("bare"), Vec::new()).await.unwrap();
    assert_rejected(
        run_in("bare", "t").await,
        expect!["InvalidParameter: No Container Instances were found in your cluster."],
    );
}

#[tokio::test]
async fn maximum_size_request_is_idempotent() {
    let world = World::new().await;
    let wide = |length: usize| "\u{20000}".repeat(length);
    let mut request = run(10);
    request.launch.tags =
        (10..60).map(|number| Tag { key: format!("{number}{}", wide(126)), value: wide(256) }).collect();
    let expression = format!("attribute:ecs.availability-zone != '{}'", wide(1900));
    request.placement_constraints = vec![PlacementConstraint::MemberOf(expression); 10];
    let started = world.run(request.clone(), Some("once")).await.unwrap();
    assert_eq!((started.tasks.len(), started.failures.len()), (10, 0));
    assert_eq!(ids(&world.run(request, Some("once")).await.unwrap()), ids(&started));
}
