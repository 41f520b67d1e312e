//! Tests of service operations.

use crate::world::{World, assert_rejected, missing, service};
use barque_model::id::{InstanceId, ServiceKey, ServiceName, TaskId};
use barque_model::task_definition::NetworkMode;
use barque_model::{
    DeploymentConfiguration, DeploymentConfigurationChange, DeploymentStatus, LaunchType,
    NetworkConfiguration, PlacementConstraint, PlacementRules, PlacementStrategy, SchedulingStrategy,
    ServiceStatus, TaskOverride, TaskStatus,
};
use barque_operations::service::{ServiceFilter, ServiceRequest, ServiceUpdate};
use barque_operations::{Consistency, Page};
use barque_state::Command;
use barque_state::command::{CloseService, NewTask, StartTasks};
use barque_test_support::master::{define, name, spec};
use expect_test::expect;

/// Otherwise the `services_stable` waiter would never succeed after an instance is lost and its tasks are
/// replaced.
#[tokio::test]
async fn counts_exclude_tasks_on_disconnected_instance() {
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
            placement: PlacementRules::default(),
            tags: Vec::new(),
            enable_execute_command: false,
            distinct_instance: false,
            network: None,
        };
        let start = StartTasks { cluster: name("default"), tasks: vec![task], token: None };
        barque_test_support::master::accept(world.replica(), Command::StartTasks(start)).await;
        world.report(TaskId(number), TaskStatus::Running).await;
    }
    let counts = async || {
        let names = ["site".into()];
        let described = world.operations.describe_services(None, &names, Consistency::Linearizable);
        let view = described.await.unwrap().found.remove(0);
        (view.running_count, view.deployments[&deployment])
    };
    assert_eq!(counts().await, (2, (2, 0)));
    world.disconnect(2).await;
    assert_eq!(counts().await, (1, (1, 0)));
}

#[tokio::test]
async fn service_lifecycle_from_creation_to_inactive() {
    let world = World::new().await;
    let operations = &world.operations;
    let caller = &world.caller;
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
    assert_eq!(
        constrained.await.unwrap().service.deployments.len(),
        3,
        "changing constraints starts no deployment"
    );

    assert_rejected(
        operations.delete_service(caller, None, "site", false).await,
        expect!["InvalidParameter: The service cannot be stopped while it is scaled above 0."],
    );
    let draining = operations.delete_service(caller, None, "site", true).await.unwrap();
    assert_eq!(draining.service.status, ServiceStatus::Draining);
    assert_rejected(
        operations.create_service(caller, None, service("site", 1), None).await,
        expect!["InvalidParameter: Unable to Start a service that is still Draining."],
    );
    assert_rejected(
        update(ServiceUpdate::default()).await,
        expect!["ServiceNotActive: Service was not ACTIVE."],
    );
    let listed = operations
        .list_services(None, ServiceFilter::default(), &Page::default(), Consistency::Linearizable)
        .await
        .unwrap();
    assert!(listed.items.is_empty(), "DRAINING services are not listed");

    let key = ServiceKey { cluster: name("default"), name: ServiceName::new("site").unwrap() };
    barque_test_support::master::accept(world.replica(), Command::CloseService(CloseService { key })).await;
    let names = ["site".into(), "nope".into()];
    let described = operations.describe_services(None, &names, Consistency::Linearizable).await.unwrap();
    assert_eq!(
        described.found[0].service.status,
        ServiceStatus::Inactive,
        "INACTIVE services can still be described"
    );
    expect![[r#"
        nope MISSING ()
    "#]]
    .assert_eq(&missing(&described));
    assert_rejected(
        operations.delete_service(caller, None, "site", true).await,
        expect!["ServiceNotFound: Service not found."],
    );
    operations.create_service(caller, None, service("site", 1), None).await.expect("name can be reused");
}

#[tokio::test]
async fn client_token_makes_creation_idempotent() {
    let world = World::new().await;
    let create = async |count: u32, token: Option<&str>| {
        world.operations.create_service(&world.caller, None, service("site", count), token).await
    };
    let first = create(2, Some("t")).await.unwrap();
    assert_eq!(create(2, Some("t")).await.unwrap(), first);
    assert_rejected(
        create(3, Some("t")).await,
        expect!["Conflict: The client token was used before with other parameters."],
    );
    assert_rejected(
        create(2, Some("u")).await,
        expect!["InvalidParameter: Creation of service was not idempotent."],
    );
    assert_rejected(
        create(2, None).await,
        expect!["InvalidParameter: Creation of service was not idempotent."],
    );
    assert_rejected(
        create(2, Some(&"x".repeat(37))).await,
        expect!["InvalidParameter: clientToken must be up to 36 characters of ASCII 33 to 126."],
    );
}

#[tokio::test]
async fn rejects_invalid_create_requests() {
    let world = World::new().await;
    let check = async |request: ServiceRequest, expected: expect_test::Expect| {
        assert_rejected(world.operations.create_service(&world.caller, None, request, None).await, expected);
    };
    let bounds = |min, max| ServiceRequest {
        deployment_configuration: DeploymentConfiguration::between(min, max).into(),
        ..service("a", 1)
    };
    check(
        service("a b", 1),
        expect![[
            r#"InvalidParameter: Service name should be 1 to 255 letters, digits, hyphens and underscores."#
        ]],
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
    let without_count = ServiceRequest { desired_count: None, ..bounds(0, 200) };
    check(daemon(without_count.clone()), expect!["InvalidParameter: The daemon scheduling strategy does not support values other than 100 for maximumPercent."]).await;
    check(
        without_count,
        expect!["InvalidParameter: desiredCount is required for the REPLICA scheduling strategy."],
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
    let mut constrained_spec = spec("picky", 10, 10, &[]);
    constrained_spec.placement_constraints =
        vec![PlacementConstraint::MemberOf("agentConnected == true".into()); 6];
    define(world.replica(), constrained_spec).await;
    let distinct = vec![PlacementConstraint::DistinctInstance; 5];
    let with_constraints = ServiceRequest { placement_constraints: distinct.clone(), ..service("a", 1) };
    check(ServiceRequest { task_definition: "picky".into(), ..with_constraints.clone() }, expect!["InvalidParameter: Too many placement constraints: at most 10 together with those of the task definition."]).await;
    world.operations.deregister_task_definition(&world.caller, "picky:1").await.unwrap();
    check(
        ServiceRequest { task_definition: "picky:1".into(), ..service("a", 1) },
        expect!["Client: TaskDefinition is inactive"],
    )
    .await;
    let elsewhere = world.operations.create_service(&world.caller, Some("nope"), service("a", 1), None);
    assert_rejected(elsewhere.await, expect!["ClusterNotFound: Cluster not found."]);
}

#[tokio::test]
async fn rejects_invalid_update_requests() {
    let world = World::new().await;
    let distinct = vec![PlacementConstraint::DistinctInstance; 5];
    let constrained = ServiceRequest { placement_constraints: distinct, ..service("a", 1) };
    world.operations.create_service(&world.caller, None, constrained, None).await.unwrap();
    let mut constrained_spec = spec("picky", 10, 10, &[]);
    constrained_spec.placement_constraints =
        vec![PlacementConstraint::MemberOf("agentConnected == true".into()); 6];
    define(world.replica(), constrained_spec).await;
    define(world.replica(), spec("old", 10, 10, &[])).await;
    world.operations.deregister_task_definition(&world.caller, "old:1").await.unwrap();
    let update = async |update: ServiceUpdate, expected: expect_test::Expect| {
        assert_rejected(world.operations.update_service(&world.caller, None, "a", update).await, expected);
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
    // An omitted percentage is validated with the service's current value.
    let blocked = DeploymentConfigurationChange { maximum_percent: Some(100), ..Default::default() };
    update(ServiceUpdate { deployment_configuration: blocked, ..blank() }, expect!["InvalidParameter: Both maximumPercent and minimumHealthyPercent cannot be 100 as this will block deployments."]).await;
    assert_rejected(
        world.operations.update_service(&world.caller, None, "nope", blank()).await,
        expect!["ServiceNotFound: Service not found."],
    );
    let describe = async |services: Vec<String>| {
        world.operations.describe_services(None, &services, Consistency::Stale).await
    };
    assert_rejected(describe(Vec::new()).await, expect!["InvalidParameter: Services cannot be empty."]);
    assert_rejected(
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
    let mut seen = Vec::new();
    let mut page = Page { limit: 2, token: None };
    loop {
        let listed = world
            .operations
            .list_services(None, ServiceFilter::default(), &page, Consistency::Linearizable)
            .await
            .unwrap();
        seen.extend(listed.items.iter().map(|view| view.service.key.name.to_string()));
        // Delete the service that the token refers to. The next page must still start after its position.
        if seen.last().is_some_and(|last| last == "a-2") {
            world.operations.delete_service(&world.caller, None, "a-2", true).await.unwrap();
        }
        let Some(next) = listed.next else { break };
        page.token = Some(next);
    }
    assert_eq!(seen, ["a", "a-2", "aa", "b", "c"]);
}

#[tokio::test]
async fn rollback_restores_absent_network_configuration() {
    let world = World::new().await;
    let operations = &world.operations;
    let caller = &world.caller;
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
    let rolled_back = operations.roll_back_service(caller, None, "site", Some(&first)).await.unwrap();
    assert_eq!(rolled_back.service.network, None);
    assert_eq!(rolled_back.service.deployments.len(), 3, "changing the network starts a deployment");
}

#[tokio::test]
async fn concurrent_updates_each_return_their_own_deployment() {
    let world = World::new().await;
    world.operations.create_service(&world.caller, None, service("site", 0), None).await.unwrap();

    let deploy = async || {
        let update = ServiceUpdate { force_new_deployment: true, ..ServiceUpdate::default() };
        let view = world.operations.update_service(&world.caller, None, "site", update).await.unwrap();
        view.service.deployments[0].id
    };

    let ids: [_; 4] = tokio::join!(deploy(), deploy(), deploy(), deploy()).into();
    assert_eq!(std::collections::BTreeSet::from(ids).len(), ids.len(), "{ids:?}");
}
