//! Tasks: described, found, stopped.

use crate::world::{UNKNOWN, World, ids, missing, refused, run};
use barque_model::{DesiredStatus, StopCode};
use barque_operations::{Consistency, ErrorKind};
use expect_test::expect;

#[tokio::test]
async fn what_is_missing_is_said_and_the_rest_described() {
    let world = World::new().await;
    let started = world.run(run(2), None).await.unwrap();
    let arns: Vec<String> = started.tasks.iter().map(|view| view.arn.clone()).collect();
    let asked = [arns[1].clone(), UNKNOWN.to_owned(), ids(&started)[0].to_string()];
    let described = world.operations.describe_tasks(None, &asked, Consistency::Linearizable).await.unwrap();
    let found: Vec<&str> = described.found.iter().map(|view| view.arn.as_str()).collect();
    assert_eq!(found, [&arns[1], &arns[0]], "in the order asked for");
    expect![[r#"
        123456789abcdef0123456789abcdef MISSING ()
    "#]]
    .assert_eq(&missing(&described));
    assert!(described.found[0].connected && described.found[0].zone == "a");

    let describe = async |cluster: Option<&str>, tasks: &[String]| {
        world.operations.describe_tasks(cluster, tasks, Consistency::Linearizable).await
    };
    refused(describe(None, &[]).await, expect!["InvalidParameter: Tasks cannot be empty."]);
    refused(
        describe(None, &vec![UNKNOWN.to_owned(); 101]).await,
        expect!["InvalidParameter: Tasks cannot have more than 100 elements."],
    );
    refused(
        describe(None, &["xyz".to_owned()]).await,
        expect!["InvalidParameter: task longArn, shortId or id should be 32 hexadecimal digits: xyz"],
    );
    refused(describe(Some("nope"), &asked).await, expect!["ClusterNotFound: Cluster not found."]);
    world.operations.create_cluster(&world.caller, Some("other"), Vec::new()).await.unwrap();
    refused(
        describe(Some("other"), &[arns[0].clone()]).await,
        expect!["InvalidParameter: Identifier is for default. Cluster is other."],
    );
    let elsewhere = describe(Some("other"), &[ids(&started)[0].to_string()]).await.unwrap();
    assert_eq!(
        (elsewhere.found.len(), elsewhere.failures.len()),
        (0, 1),
        "a task of another cluster is none here"
    );
}

#[tokio::test]
async fn a_task_is_found_by_the_beginning_of_its_id() {
    let world = World::new().await;
    let started = world.run(run(10), None).await.unwrap();
    let get = async |text: &str| world.operations.get_task(None, text, Consistency::Linearizable).await;
    for view in &started.tasks {
        let id = view.task.id.to_string();
        for length in [31, 32] {
            assert_eq!(get(&id[..length]).await.unwrap().arn, view.arn);
        }
        // Ten random ids may share four digits, if rarely; then that is said.
        let by_four = get(&id[..4]).await;
        assert!(
            by_four
                .as_ref()
                .map_or_else(|e| e.kind == ErrorKind::InvalidParameter, |found| found.arn == view.arn)
        );
        refused(
            get(&id[..3]).await.map_err(|mut error| {
                error.message = error.message.replace(&id[..3], "...");
                error
            }),
            expect!["InvalidParameter: task longArn, shortId or id should be 32 hexadecimal digits: ..."],
        );
    }
    refused(get(UNKNOWN).await, expect!["InvalidParameter: The referenced task was not found."]);
    refused(
        get(&UNKNOWN[..20]).await,
        expect![
            "InvalidParameter: task longArn, shortId or id should be 32 hexadecimal digits: 0123456789abcdef0123"
        ],
    );
}

#[tokio::test]
async fn a_task_is_stopped_once_with_its_reason() {
    let world = World::new().await;
    let task = ids(&world.run(run(1), None).await.unwrap())[0];
    let stop = async |text: &str, reason: Option<&str>| {
        world.operations.stop_task(&world.caller, None, text, reason).await
    };
    refused(stop(UNKNOWN, None).await, expect!["InvalidParameter: The referenced task was not found."]);
    refused(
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
