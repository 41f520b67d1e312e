//! Tests of describing, resolving and stopping tasks.

use crate::world::{UNKNOWN, World, assert_rejected, ids, missing, run};
use barque_model::{DesiredStatus, StopCode};
use barque_operations::{Consistency, ErrorKind};
use expect_test::expect;

#[tokio::test]
async fn describe_returns_found_tasks_and_failures() {
    let world = World::new().await;
    let started = world.run(run(2), None).await.unwrap();
    let arns: Vec<String> = started.tasks.iter().map(|view| view.arn.clone()).collect();
    let requested = [arns[1].clone(), UNKNOWN.to_owned(), ids(&started)[0].to_string()];
    let described =
        world.operations.describe_tasks(None, &requested, Consistency::Linearizable).await.unwrap();
    let found: Vec<&str> = described.found.iter().map(|view| view.arn.as_str()).collect();
    assert_eq!(found, [&arns[1], &arns[0]], "results are in request order");
    expect![[r#"
        123456789abcdef0123456789abcdef MISSING ()
    "#]]
    .assert_eq(&missing(&described));
    assert!(described.found[0].connected && described.found[0].zone == "a");

    let describe = async |cluster: Option<&str>, tasks: &[String]| {
        world.operations.describe_tasks(cluster, tasks, Consistency::Linearizable).await
    };
    assert_rejected(describe(None, &[]).await, expect!["InvalidParameter: Tasks cannot be empty."]);
    assert_rejected(
        describe(None, &vec![UNKNOWN.to_owned(); 101]).await,
        expect!["InvalidParameter: Tasks cannot have more than 100 elements."],
    );
    assert_rejected(
        describe(None, &["xyz".to_owned()]).await,
        expect!["InvalidParameter: task longArn, shortId or id should be 32 hexadecimal digits: xyz"],
    );
    assert_rejected(describe(Some("nope"), &requested).await, expect!["ClusterNotFound: Cluster not found."]);
    world.operations.create_cluster(&world.caller, Some("other"), Vec::new()).await.unwrap();
    assert_rejected(
        describe(Some("other"), &[arns[0].clone()]).await,
        expect!["InvalidParameter: Identifier is for default. Cluster is other."],
    );
    let elsewhere = describe(Some("other"), &[ids(&started)[0].to_string()]).await.unwrap();
    assert_eq!(
        (elsewhere.found.len(), elsewhere.failures.len()),
        (0, 1),
        "a task of another cluster is reported as missing"
    );
}

#[tokio::test]
async fn resolves_task_by_id_prefix() {
    let world = World::new().await;
    let started = world.run(run(10), None).await.unwrap();
    let get = async |text: &str| world.operations.get_task(None, text, Consistency::Linearizable).await;
    for view in &started.tasks {
        let id = view.task.id.to_string();
        for length in [31, 32] {
            assert_eq!(get(&id[..length]).await.unwrap().arn, view.arn);
        }
        // Ten random IDs occasionally share a four-digit prefix, which is reported as ambiguous.
        let by_four = get(&id[..4]).await;
        assert!(
            by_four
                .as_ref()
                .map_or_else(|e| e.kind == ErrorKind::InvalidParameter, |found| found.arn == view.arn)
        );
        assert_rejected(
            get(&id[..3]).await.map_err(|mut error| {
                error.message = error.message.replace(&format!(": {}", &id[..3]), ": ...");
                error
            }),
            expect!["InvalidParameter: task longArn, shortId or id should be 32 hexadecimal digits: ..."],
        );
    }
    assert_rejected(get(UNKNOWN).await, expect!["InvalidParameter: The referenced task was not found."]);
    assert_rejected(
        get(&UNKNOWN[..20]).await,
        expect![[
            r#"InvalidParameter: task longArn, shortId or id should be 32 hexadecimal digits: 0123456789abcdef0123"#
        ]],
    );
}

#[tokio::test]
async fn stop_is_idempotent_and_keeps_first_reason() {
    let world = World::new().await;
    let task = ids(&world.run(run(1), None).await.unwrap())[0];
    let stop = async |text: &str, reason: Option<&str>| {
        world.operations.stop_task(&world.caller, None, text, reason).await
    };
    assert_rejected(
        stop(UNKNOWN, None).await,
        expect!["InvalidParameter: The referenced task was not found."],
    );
    assert_rejected(
        stop(&task.to_string(), Some(&"x".repeat(1025))).await,
        expect!["InvalidParameter: reason cannot be above 1024 bytes."],
    );
    let stopping = stop(&task.to_string(), None).await.unwrap().task;
    assert_eq!(stopping.desired_status, DesiredStatus::Stopped);
    assert_eq!(stopping.stop_code, Some(StopCode::UserInitiated));
    expect!["Task stopped by user"].assert_eq(&stopping.stopped_reason);
    let again = stop(&task.to_string(), Some("another")).await.unwrap().task;
    assert_eq!(again, stopping);
}
