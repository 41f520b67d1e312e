//! Services.

use crate::fixture::{define, name, spec};
use crate::world::{World, missing, refused, service};
use barque_model::id::{InstanceId, ServiceKey, ServiceName, TaskId};
use barque_model::task_definition::NetworkMode;
use barque_model::{
    DeploymentConfiguration, DeploymentConfigurationChange, DeploymentStatus, LaunchType,
    NetworkConfiguration, PlacementConstraint, PlacementStrategy, PlacementWish, SchedulingStrategy,
    ServiceStatus, TaskOverride, TaskStatus,
};
use barque_operations::service::{ServiceFilter, ServiceRequest, ServiceUpdate};
use barque_operations::{Consistency, Page};
use barque_state::Command;
use barque_state::command::{CloseService, NewTask, StartTasks};
use expect_test::expect;

/// Otherwise `services_stable` would never come true after an instance was lost and its tasks replaced.
#[tokio::test]
async fn tasks_of_a_silent_instance_do_not_count() {
    let world = World::new().await;
    let created =
        world.operations.create_service(&world.caller, None, service("site", 2), None).await.unwrap();
    let deployment = created.service.deployments[0].id;
    for number in 1..=2 {
        let task = NewTask {
            id: TaskId(number),
            instance: Some(InstanceId(number)),
            definition: created.service.deployments[0].definition.clone(),
            overrides: TaskOverride::default(),
            group: "service:site".into(),
            started_by: deployment.to_string(),
            service: Some((created.service.key.name.clone(), deployment)),
            launch_type: LaunchType::Ec2,
            capacity_provider: None,
            placement: PlacementWish::default(),
            tags: Vec::new(),
            enable_execute_command: false,
            distinct_instance: false,
            network: None,
        };
        let start = StartTasks { cluster: name("default"), tasks: vec![task], token: None };
        crate::fixture::accept(world.replica(), Command::StartTasks(start)).await;
        world.report(TaskId(number), TaskStatus::Running).await;
    }
    let counts = async || {
        let asked = ["site".into()];
        let described = world.operations.describe_services(None, &asked, Consistency::Linearizable);
        let view = described.await.unwrap().found.remove(0);
        (view.running_count, view.deployments[&deployment])
    };
    assert_eq!(counts().await, (2, (2, 0)));
    world.disconnect(2).await;
    assert_eq!(counts().await, (1, (1, 0)));
}

#[tokio::test]
async fn a_service_lives_from_creation_to_inactive() {
    let world = World::new().await;
    let (operations, caller) = (&world.operations, &world.caller);
    let created = operations.create_service(caller, None, service("site", 2), None).await.unwrap();
    assert_eq!(created.arn, "arn:aws:ecs:us-east-1:000000000000:service/default/site");
    assert_eq!(created.service.created_by, caller.principal);

    let update = async |update: ServiceUpdate| operations.update_service(caller, None, "site", update).await;
    let scaled = update(ServiceUpdate { desired_count: Some(3), ..ServiceUpdate::default() }).await.unwrap();
    assert_eq!((scaled.service.desired_count, scaled.service.deployments.len()), (3, 1));
    define(world.replica(), spec("web", 50, 50, &[])).await;
    let newest = ServiceUpdate { task_definition: Some("web".into()), ..ServiceUpdate::default() };
    let deployed = update(newest).await.unwrap().service;
    assert_eq!(deployed.definition.as_ref().unwrap().revision, 2);
    let statuses: Vec<DeploymentStatus> =
        deployed.deployments.iter().map(|deployment| deployment.status).collect();
    assert_eq!(statuses, [DeploymentStatus::Primary, DeploymentStatus::Active]);
    let forced =
        update(ServiceUpdate { force_new_deployment: true, ..ServiceUpdate::default() }).await.unwrap();
    assert_eq!(forced.service.deployments.len(), 3);
    let constraints = Some(vec![PlacementConstraint::DistinctInstance]);
    let constrained =
        update(ServiceUpdate { placement_constraints: constraints, ..ServiceUpdate::default() });
    assert_eq!(constrained.await.unwrap().service.deployments.len(), 3, "no deployment for that");

    refused(
        operations.delete_service(caller, None, "site", false).await,
        expect!["InvalidParameter: The service cannot be stopped while it is scaled above 0."],
    );
    let draining = operations.delete_service(caller, None, "site", true).await.unwrap();
    assert_eq!(draining.service.status, ServiceStatus::Draining);
    refused(
        operations.create_service(caller, None, service("site", 1), None).await,
        expect!["InvalidParameter: Unable to Start a service that is still Draining."],
    );
    refused(update(ServiceUpdate::default()).await, expect!["ServiceNotActive: Service was not ACTIVE."]);
    let listed = operations
        .list_services(None, ServiceFilter::default(), &Page::default(), Consistency::Linearizable)
        .await
        .unwrap();
    assert!(listed.items.is_empty(), "DRAINING ones are not listed");

    let key = ServiceKey { cluster: name("default"), name: ServiceName::new("site").unwrap() };
    crate::fixture::accept(world.replica(), Command::CloseService(CloseService { key })).await;
    let asked = ["site".into(), "nope".into()];
    let described = operations.describe_services(None, &asked, Consistency::Linearizable).await.unwrap();
    assert_eq!(described.found[0].service.status, ServiceStatus::Inactive, "it stays describable");
    expect![[r#"
        nope MISSING ()
    "#]]
    .assert_eq(&missing(&described));
    refused(
        operations.delete_service(caller, None, "site", true).await,
        expect!["ServiceNotFound: Service not found."],
    );
    operations.create_service(caller, None, service("site", 1), None).await.expect("the name is free again");
}

#[tokio::test]
async fn a_creation_with_the_same_token_is_the_same_creation() {
    let world = World::new().await;
    let create = async |count: u32, token: Option<&str>| {
        world.operations.create_service(&world.caller, None, service("site", count), token).await
    };
    let first = create(2, Some("t")).await.unwrap();
    assert_eq!(create(2, Some("t")).await.unwrap(), first);
    refused(
        create(3, Some("t")).await,
        expect!["Conflict: The client token was used before with other parameters."],
    );
    refused(create(2, Some("u")).await, expect!["InvalidParameter: Creation of service was not idempotent."]);
    refused(create(2, None).await, expect!["InvalidParameter: Creation of service was not idempotent."]);
    refused(
        create(2, Some(&"x".repeat(37))).await,
        expect!["InvalidParameter: clientToken must be up to 36 characters of ASCII 33 to 126."],
    );
}

#[tokio::test]
async fn what_no_service_can_be() {
    let world = World::new().await;
    let check = async |request: ServiceRequest, expected: expect_test::Expect| {
        refused(world.operations.create_service(&world.caller, None, request, None).await, expected);
    };
    let bounds = |min, max| ServiceRequest {
        deployment_configuration: DeploymentConfiguration::between(min, max).into(),
        ..service("a", 1)
    };
    check(
        service("a b", 1),
        expect![
            "InvalidParameter: Service name should be 1 to 255 letters, digits, hyphens and underscores."
        ],
    )
    .await;
    check(service("a", 5001), expect!["InvalidParameter: desiredCount cannot be above 5000."]).await;
    check(bounds(100, 100), expect!["InvalidParameter: Both maximumPercent and minimumHealthyPercent cannot be 100 as this will block deployments."]).await;
    check(bounds(50, 50), expect!["InvalidParameter: Invalid deployment configuration: maximumPercent must be at least 100 and above minimumHealthyPercent."]).await;
    check(
        bounds(101, 200),
        expect!["InvalidParameter: minimumHealthyPercent must be 0 to 100 and maximumPercent at most 1000."],
    )
    .await;
    let daemon = |request| ServiceRequest { scheduling_strategy: SchedulingStrategy::Daemon, ..request };
    check(daemon(service("a", 1)), expect!["InvalidParameter: The daemon scheduling strategy does not support a desired count for services. Remove the desired count value and try again."])
        .await;
    let counted = ServiceRequest { desired_count: None, ..bounds(0, 200) };
    check(daemon(counted.clone()), expect!["InvalidParameter: The daemon scheduling strategy does not support values other than 100 for maximumPercent."]).await;
    check(
        counted,
        expect!["InvalidParameter: desiredCount must be given for the REPLICA scheduling strategy."],
    )
    .await;
    check(
        ServiceRequest { task_definition: "nope".into(), ..service("a", 1) },
        expect!["Client: Unable to describe task definition."],
    )
    .await;
    check(
        ServiceRequest { placement_strategy: vec![PlacementStrategy::Random; 6], ..service("a", 1) },
        expect!["InvalidParameter: Too many placement strategies: at most 5."],
    )
    .await;
    let member_of = PlacementConstraint::MemberOf("a ==".into());
    check(ServiceRequest { placement_constraints: vec![member_of], ..service("a", 1) }, expect!["InvalidParameter: Invalid placement constraint expression: found `a`, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(` (at byte 0)"]).await;
    let mut picky = spec("picky", 10, 10, &[]);
    picky.placement_constraints = vec![PlacementConstraint::MemberOf("agentConnected == true".into()); 6];
    define(world.replica(), picky).await;
    let distinct = vec![PlacementConstraint::DistinctInstance; 5];
    let together = ServiceRequest { placement_constraints: distinct.clone(), ..service("a", 1) };
    check(ServiceRequest { task_definition: "picky".into(), ..together.clone() }, expect!["InvalidParameter: Too many placement constraints: at most 10 together with those of the task definition."]).await;
    world.operations.deregister_task_definition(&world.caller, "picky:1").await.unwrap();
    check(
        ServiceRequest { task_definition: "picky:1".into(), ..service("a", 1) },
        expect!["Client: TaskDefinition is inactive"],
    )
    .await;
    let elsewhere = world.operations.create_service(&world.caller, Some("nope"), service("a", 1), None);
    refused(elsewhere.await, expect!["ClusterNotFound: Cluster not found."]);
}

#[tokio::test]
async fn what_no_service_can_become() {
    let world = World::new().await;
    let distinct = vec![PlacementConstraint::DistinctInstance; 5];
    let constrained = ServiceRequest { placement_constraints: distinct, ..service("a", 1) };
    world.operations.create_service(&world.caller, None, constrained, None).await.unwrap();
    let mut picky = spec("picky", 10, 10, &[]);
    picky.placement_constraints = vec![PlacementConstraint::MemberOf("agentConnected == true".into()); 6];
    define(world.replica(), picky).await;
    define(world.replica(), spec("old", 10, 10, &[])).await;
    world.operations.deregister_task_definition(&world.caller, "old:1").await.unwrap();
    let update = async |update: ServiceUpdate, expected: expect_test::Expect| {
        refused(world.operations.update_service(&world.caller, None, "a", update).await, expected);
    };
    let blank = ServiceUpdate::default;
    update(
        ServiceUpdate { desired_count: Some(5001), ..blank() },
        expect!["InvalidParameter: desiredCount cannot be above 5000."],
    )
    .await;
    update(
        ServiceUpdate { task_definition: Some("nope".into()), ..blank() },
        expect!["Client: Unable to describe task definition."],
    )
    .await;
    update(ServiceUpdate { task_definition: Some("picky:1".into()), ..blank() }, expect!["InvalidParameter: Too many placement constraints: at most 10 together with those of the task definition."]).await;
    update(
        ServiceUpdate { task_definition: Some("old:1".into()), ..blank() },
        expect!["Client: TaskDefinition is inactive"],
    )
    .await;
    // The other percentage is the service's: what a change leaves out is judged with it.
    let blocked = DeploymentConfigurationChange { maximum_percent: Some(100), ..Default::default() };
    update(ServiceUpdate { deployment_configuration: blocked, ..blank() }, expect!["InvalidParameter: Both maximumPercent and minimumHealthyPercent cannot be 100 as this will block deployments."]).await;
    refused(
        world.operations.update_service(&world.caller, None, "nope", blank()).await,
        expect!["ServiceNotFound: Service not found."],
    );
    let describe = async |services: Vec<String>| {
        world.operations.describe_services(None, &services, Consistency::Stale).await
    };
    refused(describe(Vec::new()).await, expect!["InvalidParameter: Services cannot be empty."]);
    refused(
        describe(vec!["a".into(); 11]).await,
        expect!["InvalidParameter: Services cannot have more than 10 elements."],
    );
}

#[tokio::test]
async fn services_are_listed_in_pages() {
    let world = World::new().await;
    for name in ["b", "a-2", "a", "c", "aa"] {
        world.operations.create_service(&world.caller, None, service(name, 0), None).await.unwrap();
    }
    let (mut seen, mut page) = (Vec::new(), Page { limit: 2, token: None });
    loop {
        let listed = world
            .operations
            .list_services(None, ServiceFilter::default(), &page, Consistency::Linearizable)
            .await
            .unwrap();
        seen.extend(listed.items.iter().map(|view| view.service.key.name.to_string()));
        // The one that the token names goes: the next page begins after where it was.
        if seen.last().is_some_and(|last| last == "a-2") {
            world.operations.delete_service(&world.caller, None, "a-2", true).await.unwrap();
        }
        let Some(next) = listed.next else { break };
        page.token = Some(next);
    }
    assert_eq!(seen, ["a", "a-2", "aa", "b", "c"]);
}

#[tokio::test]
async fn whoever_goes_back_to_a_revision_without_a_network_has_none() {
    let world = World::new().await;
    let (operations, caller) = (&world.operations, &world.caller);
    let mut awsvpc = spec("own", 100, 100, &[]);
    awsvpc.network_mode = NetworkMode::Awsvpc;
    define(world.replica(), awsvpc).await;
    let request = ServiceRequest { task_definition: "own".into(), ..service("site", 0) };
    let created = operations.create_service(caller, None, request, None).await.unwrap();
    let first = created.service.deployments[0].id.to_string();
    let subnets = world
        .replica()
        .with_state(|state| state.network().subnets().iter().map(|subnet| subnet.id).collect::<Vec<_>>());
    assert_eq!(subnets.len(), 1);
    let network = Some(NetworkConfiguration { subnets, ..NetworkConfiguration::default() });
    let update = ServiceUpdate { network: network.clone(), ..ServiceUpdate::default() };
    let updated = operations.update_service(caller, None, "site", update).await.unwrap();
    assert_eq!(updated.service.network, network);
    let back = operations.roll_back_service(caller, None, "site", Some(&first)).await.unwrap();
    assert_eq!(back.service.network, None);
    assert_eq!(back.service.deployments.len(), 3, "another network is another deployment");
}
