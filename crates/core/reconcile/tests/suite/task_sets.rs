//! Services with an external deployment controller: each task set is kept at its share of the desired count.

use crate::world::{World, world};
use barque_model::task_definition::NetworkMode;
use barque_model::{
    Attribute, DeploymentController, DeploymentId, InstanceId, LaunchType, NetworkConfiguration, Resources,
    Routing, Share, StabilityStatus, SubnetId, TaskDefinitionId, TaskSet, TaskStatus, Verbatim,
};
use barque_reconcile::{Plan, plan, stability};
use barque_state::command::{
    CreateService, CreateTaskSet, DeleteTaskSet, PromoteTaskSet, RegisterInstance, ScaleTaskSet,
    ServiceChanges,
};
use barque_state::{Command, Output};
use expect_test::expect;

/// Creates a service of `desired` tasks with an EXTERNAL controller.
fn external_service(desired: u32) -> (World, TaskDefinitionId) {
    let mut world = world(&["a", "b", "c"], 0);
    let definition = world.definition("web", 256);
    let new = world.builder.new_service("steered", &definition, desired);
    world.key = world.builder.create(CreateService { definition: None, ..new });
    assert_eq!(world.service().controller, DeploymentController::External);
    (world, definition)
}

fn share(percent: u32) -> Share {
    Share::from_thousandths(percent * 1000).unwrap()
}

fn create(world: &mut World, id: u64, definition: &TaskDefinitionId, percent: u32) {
    let task_set = TaskSet {
        external_id: String::new(),
        scale: share(percent),
        launch_type: LaunchType::Ec2,
        capacity_provider_strategy: Vec::new(),
        network: None,
        tags: Vec::new(),
        verbatim: Verbatim::default(),
        routing: Routing::default(),
    };
    let key = world.key.clone();
    let id = DeploymentId(id);
    let definition = definition.clone();
    let token = None;
    world.builder.accept(Command::CreateTaskSet(CreateTaskSet { key, id, definition, task_set, token }));
}

/// Plans once and applies the commands. Asserts that all are accepted and that a second plan is empty.
fn plan_once(world: &mut World, seed: u64) -> Plan {
    let planned = plan(world.builder.state(), &world.key, world.builder.now(), seed);
    for command in &planned.commands {
        if let Output::Tasks { rejected, .. } = world.builder.accept(command.clone()) {
            assert_eq!(rejected, [], "every decision should be accepted");
        }
    }
    assert_eq!(world.builder.state().check(), Vec::<String>::new());
    let second = plan(world.builder.state(), &world.key, world.builder.now(), seed + 1);
    assert_eq!(second.commands, [], "the second plan should be empty after: {}", planned.report);
    planned
}

fn settle(world: &mut World) {
    for seed in 1..100 {
        let planned = plan_once(world, seed * 2);
        if !world.step_agents() && planned.is_empty() {
            return;
        }
        world.builder.wait_ms(10);
    }
    panic!("the service did not reach a steady state: {}", world.show());
}

/// Formats the running count, desired count and stability of each task set.
fn show(world: &World) -> String {
    let service = world.service();
    let state = world.builder.state();
    let line = |deployment: &barque_model::Deployment| {
        let running = barque_reconcile::task_counts(state, &world.key, Some(deployment.id)).running;
        let stability = stability(state, &service, deployment, world.builder.now());
        format!(
            "{} {}: {running} of {} {stability}",
            deployment.id.0, deployment.status, deployment.desired_count
        )
    };
    service.deployments.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[test]
fn task_set_count_is_scaled_and_rounded_up() {
    let (mut world, definition) = external_service(4);
    assert!(plan_once(&mut world, 1).is_empty(), "the plan should be empty without task sets");
    create(&mut world, 1, &definition, 100);
    create(&mut world, 2, &definition, 30);
    assert_eq!(
        stability(
            world.builder.state(),
            &world.service(),
            &world.service().deployments[0],
            world.builder.now()
        ),
        StabilityStatus::Stabilizing
    );
    settle(&mut world);
    expect![[r#"
        2 ACTIVE: 2 of 2 STEADY_STATE
        1 ACTIVE: 4 of 4 STEADY_STATE"#]]
    .assert_eq(&show(&world));
    world.scale(8);
    settle(&mut world);
    expect![[r#"
        2 ACTIVE: 3 of 3 STEADY_STATE
        1 ACTIVE: 8 of 8 STEADY_STATE"#]]
    .assert_eq(&show(&world));
    expect!["(service steered) has reached a steady state."].assert_eq(&world.events(1));
}

#[test]
fn removes_deleted_task_set_after_its_tasks_stop() {
    let (mut world, definition) = external_service(3);
    create(&mut world, 1, &definition, 100);
    create(&mut world, 2, &definition, 100);
    let key = world.key.clone();
    let id = DeploymentId(1);
    world.builder.accept(Command::PromoteTaskSet(PromoteTaskSet { key: key.clone(), id }));
    settle(&mut world);
    let delete = DeleteTaskSet { key: key.clone(), id, force: false };
    assert!(world.builder.apply(Command::DeleteTaskSet(delete.clone())).outcome.is_err());
    world.builder.accept(Command::DeleteTaskSet(DeleteTaskSet { force: true, ..delete }));
    assert_eq!(world.service().definition, None, "no task set should be PRIMARY");
    plan_once(&mut world, 1000);
    expect![[r#"
        2 ACTIVE: 3 of 3 STEADY_STATE
        1 DRAINING: 3 of 0 STABILIZING"#]]
    .assert_eq(&show(&world));
    settle(&mut world);
    expect!["2 ACTIVE: 3 of 3 STEADY_STATE"].assert_eq(&show(&world));
    let scale = ScaleTaskSet { key, id: DeploymentId(2), scale: share(0) };
    world.builder.accept(Command::ScaleTaskSet(scale));
    settle(&mut world);
    expect!["2 ACTIVE: 0 of 0 STEADY_STATE"].assert_eq(&show(&world));
}

#[test]
fn replaces_stopped_tasks_in_same_task_set() {
    let (mut world, definition) = external_service(2);
    create(&mut world, 1, &definition, 100);
    create(&mut world, 2, &definition, 50);
    settle(&mut world);
    let killed = world.tasks()[0].clone();
    world.builder.report(killed.id, TaskStatus::Stopped);
    settle(&mut world);
    expect![[r#"
        2 ACTIVE: 1 of 1 STEADY_STATE
        1 ACTIVE: 2 of 2 STEADY_STATE"#]]
    .assert_eq(&show(&world));
}

#[test]
fn task_set_inherits_service_network() {
    let (mut world, definition) = external_service(4);
    let mut spec = world.builder.state().task_definition(&definition).unwrap().spec.clone();
    spec.network_mode = NetworkMode::Awsvpc;
    let definition = world.builder.register(spec);
    for (number, zone) in [(4, "a"), (5, "b")] {
        let attributes = [("ecs.availability-zone", Some(zone)), ("ecs.capability.task-eni", None)];
        let attributes =
            attributes.map(|(name, value)| Attribute { name: name.into(), value: value.map(Into::into) });
        let cluster = world.key.cluster.clone();
        world.builder.accept(Command::RegisterInstance(RegisterInstance {
            id: InstanceId(number),
            cluster,
            name: format!("i-{number}"),
            registered: Resources { cpu_units: 4096, memory_mib: 8192 },
            reserved_ports: Vec::new(),
            devices: Vec::new(),
            attributes: attributes.into(),
            agent_version: "1.0.0".into(),
            runtime_version: "sim".into(),
            verbatim: Verbatim::default(),
        }));
    }
    let network =
        NetworkConfiguration { subnets: vec![SubnetId::of("b")], ..NetworkConfiguration::default() };
    let changes = ServiceChanges { network: Some(network.clone()), ..ServiceChanges::default() };
    world.update(changes);
    create(&mut world, 1, &definition, 100);
    plan_once(&mut world, 1);
    let tasks = world.tasks();
    assert_eq!(tasks.len(), 4);
    for task in tasks {
        assert_eq!((task.instance, task.network.as_ref()), (Some(InstanceId(5)), Some(&network)));
    }
}
