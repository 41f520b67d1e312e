use crate::support::render;
use crate::{apply_and_show, check, cluster_name};
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::ServiceKey;
use barque_model::{
    CapacityProviderName, DeploymentConfiguration, DeploymentId, FailureCause, InstanceId, LaunchType,
    PlacementStrategy, Routing, SchedulingStrategy, ServiceName, TaskDefinitionId, TaskStatus, Timestamp,
    Verbatim, limits,
};
use barque_state::builder::Builder;
use barque_state::command::{
    AdvanceDeployment, ClientToken, CloseService, CreateService, DeleteService, DeploymentStep,
    DeregisterTaskDefinition, RecordServiceEvents, ServiceChanges, UpdateService,
};
use barque_state::{Command, INACTIVE_SERVICE_RETENTION_MS};
use expect_test::expect;

fn site() -> ServiceKey {
    ServiceKey { cluster: cluster_name("default"), name: ServiceName::new("site").unwrap() }
}

fn create(definition: &TaskDefinitionId, token: Option<(&str, u128)>) -> Command {
    let token = token.map(|(token, digest)| ClientToken { token: token.into(), parameters_digest: digest });
    Command::CreateService(CreateService {
        key: site(),
        definition: Some(definition.clone()),
        desired_count: 2,
        scheduling_strategy: SchedulingStrategy::Replica,
        deployment_configuration: DeploymentConfiguration::REPLICA,
        placement_constraints: Vec::new(),
        placement_strategy: Vec::new(),
        launch_type: LaunchType::Ec2,
        capacity_provider_strategy: Vec::new(),
        network: None,
        settings: barque_model::ServiceSettings::default(),
        tags: Vec::new(),
        deployment: DeploymentId(1),
        created_by: "test".into(),
        token,
        verbatim: Verbatim::default(),
        routing: Routing::default(),
        volumes: Vec::new(),
    })
}

fn update(deployment: u64, changes: ServiceChanges) -> Command {
    Command::UpdateService(UpdateService { key: site(), changes, deployment: DeploymentId(deployment) })
}

fn delete(force: bool) -> Command {
    Command::DeleteService(DeleteService { key: site(), force })
}

fn close() -> Command {
    Command::CloseService(CloseService { key: site() })
}

fn advance(deployment: u64, step: DeploymentStep, events: &[&str]) -> Command {
    let events = events.iter().map(ToString::to_string).collect();
    Command::AdvanceDeployment(AdvanceDeployment {
        key: site(),
        deployment: DeploymentId(deployment),
        step,
        events,
    })
}

/// Creates a service with two tasks of `web:1`, and registers `web:2`.
fn setup_service(world: &mut Builder) -> [TaskDefinitionId; 2] {
    let revisions = [1, 2].map(|_| world.definition("web", 128, 128, &[]));
    world.accept(create(&revisions[0], None));
    revisions
}

#[test]
fn create_starts_first_deployment() {
    check(
        |world| {
            let web = world.definition("web", 128, 128, &[]);
            let mut text =
                apply_and_show(world, create(&web, None)) + &apply_and_show(world, create(&web, None));
            let unknown = TaskDefinitionId { revision: 9, ..web };
            text += &apply_and_show(world, create(&unknown, None));
            text + &render(world.state())
        },
        expect![[r#"
            service default/site ACTIVE desired=2 v1
              ServiceCreated default/site
            rejected: Creation of service was not idempotent.
            rejected: Creation of service was not idempotent.
            service default/site ACTIVE desired=2 v1
              PRIMARY web:1 desired=2 failed=0 IN_PROGRESS ECS deployment ecs-svc/0000000000000000001 in progress.
        "#]],
    );
}

#[test]
fn repeated_token_returns_created_service() {
    check(
        |world| {
            let web = world.definition("web", 128, 128, &[]);
            let mut text = apply_and_show(world, create(&web, Some(("t", 1))));
            world.accept(update(2, ServiceChanges { desired_count: Some(3), ..ServiceChanges::default() }));
            text += &apply_and_show(world, create(&web, Some(("t", 1))));
            text += &apply_and_show(world, create(&web, Some(("t", 2))));
            text += &apply_and_show(world, create(&web, Some(("u", 1))));
            for command in [delete(true), close()] {
                world.accept(command);
            }
            world.wait_ms(1_000);
            text + &apply_and_show(world, create(&web, Some(("t", 1))))
        },
        expect![[r#"
            service default/site ACTIVE desired=2 v1
              ServiceCreated default/site
            service default/site ACTIVE desired=3 v2
            rejected: The client token was used before with other parameters.
            rejected: Creation of service was not idempotent.
            service default/site ACTIVE desired=2 v5
              ServiceCreated default/site
        "#]],
    );
}

#[test]
fn only_definition_change_or_force_starts_deployment() {
    check(
        |world| {
            let [one, two] = setup_service(world);
            world.accept(advance(1, DeploymentStep::Complete, &[]));
            let none = ServiceChanges::default;
            let mut text = String::new();
            for (deployment, changes) in [
                (2, none()),
                (2, ServiceChanges { definition: Some(one), ..none() }),
                (2, ServiceChanges { desired_count: Some(5), ..none() }),
                (2, ServiceChanges { placement_strategy: Some(vec![PlacementStrategy::Random]), ..none() }),
                (1, ServiceChanges { definition: Some(two.clone()), ..none() }),
                (2, ServiceChanges { definition: Some(two), ..none() }),
                (3, ServiceChanges { force_new_deployment: true, desired_count: Some(1), ..none() }),
            ] {
                text += &apply_and_show(world, update(deployment, changes));
            }
            text + &render(world.state())
        },
        expect![[r#"
            service default/site ACTIVE desired=2 v2
            service default/site ACTIVE desired=2 v2
            service default/site ACTIVE desired=5 v3
              ServiceUpdated default/site
            service default/site ACTIVE desired=5 v4
              ServiceUpdated default/site
            rejected: The id of the deployment is in use.
            service default/site ACTIVE desired=5 v5
              ServiceUpdated default/site
            service default/site ACTIVE desired=1 v6
              ServiceUpdated default/site
            service default/site ACTIVE desired=1 v6
              PRIMARY web:2 desired=1 failed=0 IN_PROGRESS ECS deployment ecs-svc/0000000000000000003 in progress.
              ACTIVE web:2 desired=0 failed=0 IN_PROGRESS ECS deployment ecs-svc/0000000000000000002 in progress.
              ACTIVE web:1 desired=0 failed=0 COMPLETED ECS deployment ecs-svc/0000000000000000001 completed.
        "#]],
    );
}

#[test]
fn inactive_revision_can_be_kept_but_not_adopted() {
    check(
        |world| {
            let [one, two] = setup_service(world);
            for id in [one.clone(), two.clone()] {
                world.accept(Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id }));
            }
            let with_definition =
                |definition| ServiceChanges { definition: Some(definition), ..ServiceChanges::default() };
            let mut text = apply_and_show(world, update(2, with_definition(two)));
            text += &apply_and_show(
                world,
                update(2, ServiceChanges { force_new_deployment: true, ..with_definition(one) }),
            );
            text
        },
        expect![[r#"
            rejected: TaskDefinition is inactive
            service default/site ACTIVE desired=2 v2
              ServiceUpdated default/site
        "#]],
    );
}

#[test]
fn deployment_steps_are_validated_and_idempotent() {
    check(
        |world| {
            let [_, two] = setup_service(world);
            let i1 = world.instance(1, "a", 1024, 1024);
            let old = world.service_task(1, "site", i1);
            world.report(old, TaskStatus::Running);
            world.accept(update(2, ServiceChanges { definition: Some(two), ..ServiceChanges::default() }));
            let mut text = String::new();
            let next_count_at = Timestamp(5);
            text += &apply_and_show(
                world,
                advance(
                    2,
                    DeploymentStep::Unplaced { count: 0, next_count_at },
                    &["(service site) is waiting."],
                ),
            );
            text += &apply_and_show(
                world,
                advance(
                    2,
                    DeploymentStep::Unplaced { count: 0, next_count_at },
                    &["(service site) is waiting."],
                ),
            );
            text += &apply_and_show(world, advance(1, DeploymentStep::Complete, &[]));
            text += &apply_and_show(world, advance(2, DeploymentStep::Retire, &[]));
            text += &apply_and_show(world, advance(1, DeploymentStep::Retire, &[]));
            world.stop(old).report(old, TaskStatus::Stopped);
            text += &apply_and_show(world, advance(1, DeploymentStep::Retire, &[]));
            text += &apply_and_show(world, advance(1, DeploymentStep::Retire, &[]));
            let steady = "(service site) has reached a steady state.";
            text += &apply_and_show(
                world,
                advance(2, DeploymentStep::Complete, &["(service site) one.", steady]),
            );
            text += &apply_and_show(world, advance(2, DeploymentStep::Complete, &[steady]));
            text + &render(world.state())
        },
        expect![[r#"
            service default/site ACTIVE desired=2 v3
              ServiceUpdated default/site
            service default/site ACTIVE desired=2 v3
            rejected: Service default/site has no deployment ecs-svc/0000000000000000001.
            rejected: Service default/site has changed since the decision was made.
            rejected: Deployment ecs-svc/0000000000000000001 of service default/site still has tasks.
            service default/site ACTIVE desired=2 v4
              ServiceUpdated default/site
            rejected: Service default/site has no deployment ecs-svc/0000000000000000001.
            service default/site ACTIVE desired=2 v5
              ServiceUpdated default/site
            service default/site ACTIVE desired=2 v5
            instance 1 ACTIVE connected cpu=0/1024 mem=0/1024 ports=[] running=0 pending=0
            task 1 on 1 STOPPED->STOPPED UserInitiated "Task stopped by user" v4 g14
            service default/site ACTIVE desired=2 v5
              PRIMARY web:2 desired=2 failed=0 COMPLETED ECS deployment ecs-svc/0000000000000000002 completed.
              event 3: (service site) has reached a steady state.
              event 2: (service site) one.
              event 1: (service site) is waiting.
        "#]],
    );
}

#[test]
fn deleted_service_drains_then_closes() {
    check(
        |world| {
            let [one, _] = setup_service(world);
            let i1 = world.instance(1, "a", 1024, 1024);
            let task = world.service_task(1, "site", i1);
            let mut text = apply_and_show(world, close());
            text += &apply_and_show(world, delete(false));
            text += &apply_and_show(world, delete(true));
            text += &apply_and_show(world, delete(false));
            text += &apply_and_show(world, create(&one, None));
            text += &apply_and_show(
                world,
                update(2, ServiceChanges { desired_count: Some(1), ..ServiceChanges::default() }),
            );
            text += &apply_and_show(world, advance(1, DeploymentStep::Complete, &[]));
            text += &apply_and_show(world, close());
            world.stop(task).report(task, TaskStatus::Stopped);
            text += &apply_and_show(world, close());
            text += &apply_and_show(world, close());
            text += &apply_and_show(world, delete(true));
            text + &render(world.state())
        },
        expect![[r#"
            rejected: Service default/site has changed since the decision was made.
            rejected: The service cannot be stopped while it is scaled above 0.
            service default/site DRAINING desired=0 v2
              ServiceUpdated default/site
            service default/site DRAINING desired=0 v2
            rejected: Creation of service was not idempotent.
            rejected: Service was not ACTIVE.
            rejected: Service was not ACTIVE.
            rejected: Service default/site still has tasks.
            service default/site INACTIVE desired=0 v3
              ServiceDeleted default/site
            service default/site INACTIVE desired=0 v3
            rejected: Service not found.
            instance 1 ACTIVE connected cpu=0/1024 mem=0/1024 ports=[] running=0 pending=0
            task 1 on 1 STOPPED->STOPPED UserInitiated "Task stopped by user" v3 g15
            service default/site INACTIVE desired=0 v3
        "#]],
    );
}

#[test]
fn inactive_service_is_retained_until_expiry_or_reuse() {
    check(
        |world| {
            let [one, _] = setup_service(world);
            for command in [delete(true), close()] {
                world.accept(command);
            }
            let mut text = apply_and_show(world, create(&one, None));
            for command in [delete(true), close()] {
                world.accept(command);
            }
            let status = |world: &Builder| {
                format!("{:?}\n", world.state().service(&site()).map(|service| service.status))
            };
            world.wait_ms(INACTIVE_SERVICE_RETENTION_MS).set_connected(InstanceId(9), true);
            text += &status(world);
            world.wait_ms(1).set_connected(InstanceId(9), true);
            text + &status(world)
        },
        expect![[r#"
            service default/site ACTIVE desired=2 v4
              ServiceCreated default/site
            Some(Inactive)
            None
        "#]],
    );
}

#[test]
fn retains_last_hundred_events() {
    check(
        |world| {
            setup_service(world);
            let record = |count: usize| {
                let messages = (0..count).map(|index| format!("(service site) {index}")).collect();
                Command::RecordServiceEvents(RecordServiceEvents { key: site(), messages })
            };
            let mut text = apply_and_show(world, record(0)) + &apply_and_show(world, record(3));
            world.accept(record(limits::SERVICE_EVENTS_MAX + 40));
            world.accept(record(1));
            let events = &world.state().service(&site()).unwrap().events;
            let newest = events.first().unwrap();
            let oldest = events.last().unwrap();
            text += &format!("{} events\n", events.len());
            text +=
                &format!("newest {} {}\noldest {} {}", newest.id, newest.message, oldest.id, oldest.message);
            text
        },
        expect![[r#"
            service default/site ACTIVE desired=2 v1
            service default/site ACTIVE desired=2 v2
              ServiceUpdated default/site
            100 events
            newest 144 (service site) 0
            oldest 45 (service site) 41"#]],
    );
}

#[test]
fn rollback_restores_launch_type() {
    let mut world = Builder::new("default");
    let [_, second] = setup_service(&mut world);
    let provider = CapacityProviderName::new("FARGATE").unwrap();
    let strategy = vec![StrategyItem { provider, base: 0, weight: 1 }];
    let changes = ServiceChanges {
        definition: Some(second),
        capacity_provider_strategy: Some(strategy),
        ..ServiceChanges::default()
    };
    world.accept(update(2, changes));
    let launched = |world: &Builder| {
        let service = world.state().service(&site()).unwrap();
        (service.launch_type, service.capacity_provider_strategy.len())
    };
    assert_eq!(launched(&world), (LaunchType::Fargate, 1));
    let cause = FailureCause::CircuitBreaker;
    let rollback_to = Some(DeploymentId(1));
    world.accept(advance(2, DeploymentStep::Fail { cause, rollback_to }, &[]));
    assert_eq!(launched(&world), (LaunchType::Ec2, 0));
}

#[test]
fn update_to_earlier_revision_restores_all_fields() {
    let mut world = Builder::new("default");
    let [first, second] = setup_service(&mut world);
    let provider = CapacityProviderName::new("FARGATE").unwrap();
    let strategy = vec![StrategyItem { provider, base: 0, weight: 1 }];
    let changes = ServiceChanges {
        definition: Some(second),
        capacity_provider_strategy: Some(strategy),
        ..ServiceChanges::default()
    };
    world.accept(update(2, changes));
    world.accept(Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id: first.clone() }));
    let rollback_to = |to| ServiceChanges { revision: Some(DeploymentId(to)), ..ServiceChanges::default() };
    world.accept(update(3, rollback_to(1)));
    let service = world.state().service(&site()).unwrap().clone();
    assert_eq!((&service.definition, service.launch_type), (&Some(first), LaunchType::Ec2));
    assert!(service.capacity_provider_strategy.is_empty());
    assert_eq!(
        service.primary().map(|primary| primary.id),
        Some(DeploymentId(3)),
        "the rollback starts a new deployment"
    );

    world.accept(update(4, rollback_to(1)));
    assert_eq!(
        world.state().service(&site()).unwrap().version,
        service.version,
        "the service already runs that revision"
    );
    let unknown = apply_and_show(&mut world, update(5, rollback_to(9)));
    assert!(unknown.contains("has no deployment"), "{unknown}");
}
