//! Targets, their health and their drains.

use barque_model::routing::NAME_DRAIN_MS;
use barque_model::{
    DeploymentId, DeploymentStrategy, InstanceId, Routing, RoutingChange, TargetGroup, TargetHealth, Task,
    TaskId, TaskStatus,
};
use barque_state::builder::{Builder, load_balanced, target_group_arn, timed_out};
use barque_state::command::{CreateService, ServiceChanges, UpdateService};
use barque_state::{Command, Rejection};

const TASK: TaskId = TaskId(7);

/// Returns a world with one RUNNING task of the service `site`.
fn running(routing: Routing) -> Builder {
    let mut world = Builder::new("default");
    let instance = world.instance(1, "a", 1024, 1024);
    let server = world.server_definition("server");
    world.create(CreateService { routing, ..world.new_service("site", &server, 1) });
    world.service_task(TASK.0, "site", instance);
    world.report(TASK, TaskStatus::Running);
    world
}

fn task(world: &Builder) -> &Task {
    assert_eq!(world.state().check(), Vec::<String>::new());
    world.state().task(TASK).unwrap()
}

fn targets(world: &Builder, group: &str) -> usize {
    world.state().tasks_of_target_group(&TargetGroup::Arn(target_group_arn(group))).count()
}

fn update(world: &mut Builder, changes: ServiceChanges) -> Result<usize, Rejection> {
    let key = world.key("site");
    let deployment = DeploymentId(world.state().last_applied() + 1);
    world.apply(Command::UpdateService(UpdateService { key: key.clone(), changes, deployment })).outcome?;
    Ok(world.state().service(&key).unwrap().deployments.len())
}

#[test]
fn assignment_changes_only_after_the_release_and_the_ttl() {
    let mut world = running(load_balanced());
    let generation = task(&world).generation;
    world.stop(TASK);
    let drain = task(&world).drain.unwrap();
    assert_eq!((drain.index, drain.awaits_proxies), (world.state().last_applied(), true));
    assert_eq!(task(&world).visible_status(), TaskStatus::Deactivating);
    world.stop(TASK).wait_ms(NAME_DRAIN_MS - 1).release_drain(TASK).release_drain(TASK);
    assert_eq!(task(&world).drain.map(|drain| drain.awaits_proxies), Some(false));
    assert_eq!(task(&world).generation, generation);
    world.wait_ms(1).release_drain(TASK);
    assert_eq!((task(&world).drain, task(&world).generation), (None, world.state().last_applied()));
    assert_eq!((targets(&world, "blue"), targets(&world, "green")), (1, 0));
    world.report(TASK, TaskStatus::Stopped);
    assert_eq!((targets(&world, "blue"), world.state().routed_tasks().count()), (0, 0));
}

#[test]
fn only_tasks_that_clients_can_find_are_drained() {
    let awaits = |mut world: Builder| task(world.stop(TASK)).drain.map(|drain| drain.awaits_proxies);
    let disconnected = |routing| running(routing).set_connected(InstanceId(1), false).clone();
    assert_eq!(awaits(running(Routing::default())), Some(false));
    assert_eq!(awaits(disconnected(Routing::default())), None);
    assert_eq!(awaits(disconnected(load_balanced())), Some(true));

    let mut world = running(load_balanced());
    let server = world.server_definition("server");
    let worker = world.definition("worker", 1, 6, &[]);
    world.service("worker", &worker, 1);
    let pending = world.service_task(8, "site", InstanceId(1));
    let portless = world.service_task(9, "worker", InstanceId(1));
    let standalone = world.task(10, &server, InstanceId(1));
    world.report(portless, TaskStatus::Running).report(standalone, TaskStatus::Running);
    world.stop(pending).stop(portless).stop(standalone);
    assert_eq!(world.state().draining_tasks().count(), 0);
}

#[test]
fn exit_ends_the_drain() {
    for status in [TaskStatus::Stopping, TaskStatus::Stopped] {
        let mut world = running(load_balanced());
        world.stop(TASK).report(TASK, status);
        assert_eq!((task(&world).visible_status(), world.state().draining_tasks().count()), (status, 0));
    }
}

#[test]
fn health_is_recorded_only_for_registered_targets() {
    let mut world = running(load_balanced());
    assert!(task(world.set_target_health(TASK, timed_out())).is_unhealthy());
    world
        .stop(TASK)
        .set_target_health(TASK, TargetHealth::Healthy)
        .set_target_health(TaskId(99), timed_out());
    assert!(task(&world).is_unhealthy());
    let mut plain = running(Routing::default());
    assert_eq!(task(plain.set_target_health(TASK, timed_out())).target_health, TargetHealth::Initial);
}

#[test]
fn routing_change_starts_a_deployment() {
    let mut world = running(load_balanced());
    let change = |list| {
        let routing = RoutingChange { load_balancers: Some(list), ..RoutingChange::default() };
        ServiceChanges { routing, ..ServiceChanges::default() }
    };
    assert_eq!(update(&mut world, change(load_balanced().load_balancers)), Ok(1));
    assert_eq!(update(&mut world, change(Vec::new())), Ok(2));
    let next = world.service_task(8, "site", InstanceId(1));
    assert!(task(&world).has_targets() && !world.state().task(next).unwrap().has_targets());
}

#[test]
fn update_is_checked_against_the_load_balancers() {
    let mut routing = load_balanced();
    routing.load_balancers[0].advanced = None;
    let mut world = running(routing);
    let portless =
        ServiceChanges { definition: Some(world.definition("worker", 1, 6, &[])), ..Default::default() };
    let message = update(&mut world, portless).unwrap_err().to_string();
    assert_eq!(message, "The container main did not have a container port 80 defined.");
    let mut staged = ServiceChanges::default();
    staged.deployment_configuration.rollout.strategy = Some(DeploymentStrategy::BlueGreen);
    assert!(update(&mut world, staged).unwrap_err().to_string().starts_with("advancedConfiguration field"));
}

#[test]
fn first_revision_joins_the_group_that_has_the_traffic() {
    let active_alternates = [target_group_arn("green")].into();
    let world = running(Routing { active_alternates, ..load_balanced() });
    assert_eq!((targets(&world, "blue"), targets(&world, "green")), (0, 1));
}
