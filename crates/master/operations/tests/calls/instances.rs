//! Container instances.

use crate::world::{UNKNOWN, World, assert_rejected, failures, id, ids, launch, missing, run};
use barque_model::{Attribute, InstanceStatus, Resources, TaskStatus, attribute};
use barque_operations::instance::InstanceFilter;
use barque_operations::{Consistency, Page};
use barque_state::Command;
use barque_test_support::master::{accept, register_instance};
use expect_test::expect;

#[tokio::test]
async fn describe_reports_remaining_resources() {
    let world = World::new().await;
    let tasks = ids(&world.run(run(10), None).await.unwrap());
    world.report(tasks[0], TaskStatus::Running).await;
    let requested = [id(1), id(2), UNKNOWN.into()];
    let described =
        world.operations.describe_instances(None, &requested, Consistency::Linearizable).await.unwrap();
    let remaining_cpu: u32 = described.found.iter().map(|view| view.remaining.cpu_units).sum();
    assert_eq!(remaining_cpu, 1000);
    let counts = described.found.iter().map(|view| (view.running_task_count, view.pending_task_count));
    let sums = counts.fold((0, 0), |sums, counts| (sums.0 + counts.0, sums.1 + counts.1));
    assert_eq!(sums, (1, 9));
    expect![[r#"
        123456789abcdef0123456789abcdef MISSING ()
    "#]]
    .assert_eq(&missing(&described));
}

#[tokio::test]
async fn resolves_instances_by_name_and_id_prefix() {
    let world = World::new().await;
    let get = async |text: &str| world.operations.get_instance(None, text, Consistency::Linearizable).await;
    let two = get(&id(2)).await.unwrap();
    assert_eq!(get("i-2").await.unwrap(), two);
    assert_eq!(get(&two.arn).await.unwrap(), two);
    assert_rejected(
        get(&id(2)[..31]).await,
        expect![
            "InvalidParameter: '0000000000000000000000000000000' matches more than one container instance. Specify more characters of the ID."
        ],
    );
    assert_rejected(
        get("000").await,
        expect!["InvalidParameter: The specified container instance was not found."],
    );
    assert_rejected(
        get("nope").await,
        expect!["InvalidParameter: The specified container instance was not found."],
    );
    assert_rejected(
        get("arn:aws:ecs:eu-west-1:1:container-instance/default/x").await,
        expect!["InvalidParameter: The specified container instance was not found."],
    );
}

#[tokio::test]
async fn instances_are_listed_by_expression_and_status() {
    let world = World::new().await;
    let list = async |filter: Option<&str>, status: Option<InstanceStatus>| {
        let filter = InstanceFilter { filter: filter.map(str::to_owned), status, excludes_fargate: false };
        let listed =
            world.operations.list_instances(None, &filter, &Page::default(), Consistency::Linearizable).await;
        listed.map(|paged| paged.items.len())
    };
    world.operations.set_instances_status(&world.caller, None, &[id(1)], "DRAINING").await.unwrap();
    assert_eq!(list(None, None).await, Ok(2));
    assert_eq!(list(None, Some(InstanceStatus::Active)).await, Ok(1));
    assert_eq!(list(Some("attribute:ecs.availability-zone == a"), None).await, Ok(2));
    assert_eq!(list(Some("agentConnected == false"), None).await, Ok(0));
    assert_rejected(
        list(Some("((("), None).await,
        expect![[r#"
        InvalidParameter: Invalid filter: (((
           ^ found the end, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(`"#]],
    );
}

#[tokio::test]
async fn set_status_validates_status_and_count() {
    let world = World::new().await;
    let set = async |instances: &[String], status: &str| {
        world.operations.set_instances_status(&world.caller, None, instances, status).await
    };
    let done = set(&[id(1), UNKNOWN.into()], "DRAINING").await.unwrap();
    assert_eq!(done.found[0].instance.status, InstanceStatus::Draining);
    expect![[r#"
        123456789abcdef0123456789abcdef MISSING ()
    "#]]
    .assert_eq(&missing(&done));
    assert_eq!(set(&[id(1)], "ACTIVE").await.unwrap().found[0].instance.status, InstanceStatus::Active);
    assert_rejected(
        set(&[id(1)], "INACTIVE").await,
        expect!["InvalidParameter: Container instance status must be one of ACTIVE, DRAINING."],
    );
    assert_rejected(
        set(&[], "ACTIVE").await,
        expect!["InvalidParameter: containerInstances must have 1 to 10 elements."],
    );
    assert_rejected(
        set(&vec![id(1); 11], "ACTIVE").await,
        expect!["InvalidParameter: containerInstances must have 1 to 10 elements."],
    );
    assert_rejected(
        set(&["nope".into()], "ACTIVE").await,
        expect!["InvalidParameter: The specified container instance was not found."],
    );
}

#[tokio::test]
async fn deregister_with_tasks_requires_force() {
    let world = World::new().await;
    let started =
        world.operations.start_task(&world.caller, None, "web", &[id(1)], launch(), None).await.unwrap();
    let deregister = async |text: &str, force: bool| {
        world.operations.deregister_instance(&world.caller, None, text, force).await
    };
    assert_rejected(
        deregister(&id(1), false).await,
        expect!["InvalidParameter: Found running tasks on the instance."],
    );
    let deregistered = deregister(&id(1), true).await.unwrap();
    assert_eq!(deregistered.instance.status, InstanceStatus::Inactive);
    assert_eq!(deregistered.instance.registered, Resources { cpu_units: 1000, memory_mib: 1000 });
    let orphan = world.operations.get_task(None, &started.tasks[0].arn, Consistency::Stale).await.unwrap();
    expect!["Container instance deregistration forced by user"].assert_eq(&orphan.task.stopped_reason);
    assert_rejected(
        deregister(&id(1), true).await,
        expect!["InvalidParameter: The specified container instance was not found."],
    );
}

#[tokio::test]
async fn start_task_reports_failure_per_instance() {
    let world = World::new().await;
    for number in 3..=6 {
        let register = register_instance(number, 50, 1000);
        accept(world.replica(), register).await;
    }
    let small = register_instance(4, 1000, 50);
    accept(world.replica(), small).await;
    world.operations.set_instances_status(&world.caller, None, &[id(5)], "DRAINING").await.unwrap();
    world.disconnect(6).await;
    let start = async |definition: &str, instances: &[String]| {
        world.operations.start_task(&world.caller, None, definition, instances, launch(), None).await
    };
    let requested: Vec<String> = (1..=6).map(id).chain([UNKNOWN.into()]).collect();
    let started = start("web", &requested).await.unwrap();
    assert_eq!(started.tasks.len(), 2);
    expect![[r#"
        123456789abcdef0123456789abcdef MISSING ()
        3 RESOURCE:CPU (Container instance 00000000000000000000000000000003 has 50 CPU units and 1000 MiB free, but the task requires 100 and 100.)
        4 RESOURCE:MEMORY (Container instance 00000000000000000000000000000004 has 1000 CPU units and 50 MiB free, but the task requires 100 and 100.)
        5 INACTIVE (Container instance 00000000000000000000000000000005 is not active.)
        6 AGENT (The agent of container instance 00000000000000000000000000000006 is not connected.)
    "#]].assert_eq(&failures(&started.failures));

    barque_test_support::master::define(
        world.replica(),
        barque_test_support::master::spec("port", 10, 10, &[80]),
    )
    .await;
    let twice = start("port", &[id(1), id(1)]).await.unwrap();
    assert_eq!(twice.tasks.len(), 1);
    expect![[r#"
        1 RESOURCE:PORTS (Port 80/tcp of container instance 00000000000000000000000000000001 is taken.)
    "#]]
    .assert_eq(&failures(&twice.failures));
    assert_rejected(
        start("web", &[]).await,
        expect!["InvalidParameter: Container instances cannot be empty."],
    );
    assert_rejected(
        start("web", &vec![id(1); 11]).await,
        expect!["InvalidParameter: Container instances cannot have more than 10 elements."],
    );
    assert_rejected(
        start("web", &["nope".into()]).await,
        expect![[
            r#"InvalidParameter: container instance longArn, shortId or id should be 32 hexadecimal digits: nope"#
        ]],
    );
    assert_rejected(start("nope", &[id(1)]).await, expect!["Client: Unable to describe task definition."]);
    let long_started_by =
        barque_operations::run_task::Launch { started_by: Some("x".repeat(37)), ..launch() };
    assert_rejected(
        world.operations.start_task(&world.caller, None, "web", &[id(1)], long_started_by, None).await,
        expect!["InvalidParameter: startedBy cannot be above 36 characters."],
    );
}

#[tokio::test]
async fn encryption_is_refused_only_if_it_would_newly_affect_an_instance() {
    let world = World::empty().await;
    let encrypt = |force| world.operations.set_network_encryption(&world.caller, true, force);
    let register = async |number, names: [&str; 2]| {
        let Command::RegisterInstance(mut registration) = register_instance(number, 1, 1) else {
            unreachable!()
        };
        let attribute = |name: &str| Attribute { name: name.to_owned(), value: Some("10.0.0.1".to_owned()) };

        registration.attributes.extend(names.map(attribute));
        accept(world.replica(), Command::RegisterInstance(registration)).await;
    };

    // A simulated agent has no address, but would get no more `awsvpc` tasks.
    register(1, ["ecs.capability.task-eni", "rack"]).await;
    assert!(encrypt(false).await.unwrap_err().to_string().contains("including i-1"));
    encrypt(true).await.unwrap();
    encrypt(false).await.unwrap();

    register(2, [attribute::ADDRESS, attribute::WIREGUARD_KEY]).await;
    world.disconnect(2).await;
    encrypt(false).await.unwrap();
}
