//! Services whose tasks follow the home of a persistent volume.

use crate::world::{World, world};
use barque_model::persistent_volume::LABEL;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::volume::{DockerVolume, Volume, VolumeScope, VolumeSource};
use barque_model::{
    Attribute, ContainerDefinition, ContainerReport, Family, HealthStatus, InstanceId, InstanceStatus,
    PersistentVolume, TaskDefinitionId, TaskReport, TaskStatus, VolumeHold, VolumeKey,
};
use barque_state::builder::{new_task, task_report};
use barque_state::command::{
    ChangeVolume, DeregisterInstance, RegisterInstance, ReportTasks, StartTasks, VolumeChange,
};
use barque_state::{Command, Output};
use std::collections::BTreeSet;

/// Returns a world with three instances that support shared volumes, and a service without tasks.
fn three_instances() -> World {
    let mut world = world(&["a", "b", "c"], 0);
    let plugin = Attribute { name: "ecs.capability.docker-plugin.local".into(), value: None };

    for number in 1..=3 {
        let instance = world.builder.state().instance(InstanceId(number)).unwrap().clone();
        world.builder.accept(Command::RegisterInstance(RegisterInstance {
            id: instance.id,
            cluster: instance.cluster.clone(),
            name: instance.name.clone(),
            registered: instance.registered,
            reserved_ports: Vec::new(),
            attributes: vec![plugin.clone()],
            devices: Vec::new(),
            agent_version: "1.0.0".into(),
            runtime_version: "sim".into(),
            verbatim: Default::default(),
        }));
    }
    world
}

/// Registers a definition with shared volumes, whose label has the value `label` unless that is empty.
fn definition(world: &mut World, names: &[&str], label: &str) -> TaskDefinitionId {
    let docker = DockerVolume {
        scope: Some(VolumeScope::Shared),
        autoprovision: Some(true),
        labels: Some((LABEL.into(), label.into())).into_iter().filter(|_| !label.is_empty()).collect(),
        ..DockerVolume::default()
    };
    let container = ContainerDefinition {
        name: "main".into(),
        image: "image".into(),
        memory_mib: Some(64),
        essential: true,
        ..ContainerDefinition::default()
    };

    let mut spec = TaskDefinitionSpec::new(Family::new("db").unwrap(), vec![container]);
    let volume = |name: &&str| Volume { name: (*name).into(), source: VolumeSource::Docker(docker.clone()) };
    spec.volumes = names.iter().map(volume).collect();
    world.builder.register(spec)
}

fn serving(label: &str, desired: u32) -> World {
    let mut world = three_instances();
    let definition = definition(&mut world, &["db"], label);

    world.configure(0, 200).deploy(&definition).scale(desired).run_for_ms(60_000);
    world
}

fn key(world: &World, name: &str) -> VolumeKey {
    VolumeKey::Shared { cluster: world.key.cluster.clone(), name: name.into() }
}

fn record(world: &World) -> PersistentVolume {
    PersistentVolume::clone(world.builder.state().volume(&key(world, "db")).unwrap())
}

fn hosts(world: &World) -> BTreeSet<InstanceId> {
    world.running().iter().filter_map(|task| task.instance).collect()
}

fn other_than(instance: InstanceId) -> InstanceId {
    InstanceId(instance.0 % 3 + 1)
}

fn change(world: &mut World, name: &str, change: VolumeChange) -> Result<(), String> {
    let command = Command::ChangeVolume(ChangeVolume { key: key(world, name), change });
    world.builder.apply(command).outcome.map(drop).map_err(|rejection| rejection.to_string())
}

fn hold(world: &mut World, id: u64) -> Result<(), String> {
    let until = world.builder.now().plus_ms(60_000);
    change(world, "db", VolumeChange::Hold(VolumeHold { id, until }))
}

#[test]
fn tasks_stay_at_the_home_through_crashes_and_deployments() {
    let mut world = serving("true", 3);
    let home = record(&world).home;
    assert_eq!((world.running().len(), hosts(&world)), (3, [home].into()));
    assert!(world.has_event("runs all its tasks on one instance"));

    for label in ["true", "", "true"] {
        let task = world.running()[0].id;
        let next = definition(&mut world, &["db"], label);
        world.kill(task).run_for_ms(60_000).deploy(&next).run_for_ms(120_000);

        assert_eq!((world.running().len(), hosts(&world)), (3, [home].into()));
    }
    assert!(!world.builder.state().is_idle(home) && record(&world).is_provisioned);
}

#[test]
fn adding_the_label_keeps_the_instance_that_has_the_data() {
    let mut world = serving("", 1);
    let before = hosts(&world);

    let labelled = definition(&mut world, &["db"], "true");
    world.configure(100, 200).deploy(&labelled).run_for_ms(120_000);
    assert_eq!((hosts(&world), world.running()[0].definition.clone()), (before, labelled));
}

#[test]
fn adding_the_exclusive_label_starts_no_second_writer() {
    let mut world = serving("", 1);
    let before = world.running()[0].id;

    let labelled = definition(&mut world, &["db"], "exclusive");
    world.configure(100, 200).deploy(&labelled).run_for_ms(120_000);
    assert_eq!(Vec::from_iter(world.tasks().iter().map(|task| task.id)), [before]);
    assert!(world.has_event("exclusive use admits only one task"), "{}", world.events(5));
}

#[test]
fn container_that_has_run_binds_the_volume_even_if_its_task_never_does() {
    let mut world = three_instances();
    let definition = definition(&mut world, &["db"], "true");
    let task = world.builder.task(77, &definition, InstanceId(1));

    let exited = ContainerReport {
        name: "main".into(),
        last_status: TaskStatus::Stopped,
        exit_code: Some(1),
        runtime_id: String::new(),
        image_digest: String::new(),
        is_from_registry: false,
        reason: String::new(),
        health: HealthStatus::Unknown,
        network_bindings: Vec::new(),
        restart_count: 0,
    };
    let reports = vec![TaskReport { containers: vec![exited], ..task_report(task, TaskStatus::Stopped) }];
    world.builder.accept(Command::ReportTasks(ReportTasks { instance: InstanceId(1), reports }));
    assert!(record(&world).is_provisioned);
}

#[test]
fn volume_does_not_move_to_an_instance_that_began_to_drain() {
    let mut world = serving("true", 1);
    let home = other_than(record(&world).home);
    world.scale(0).run_for_ms(60_000);

    hold(&mut world, 5).unwrap();
    world.set_status(home.0, InstanceStatus::Draining);
    let refusal = change(&mut world, "db", VolumeChange::Relocate { id: 5, home, is_new_copy: true });
    assert!(refusal.unwrap_err().contains("is not ACTIVE"));
}

#[test]
fn state_machine_rejects_a_task_away_from_the_home() {
    let mut world = serving("true", 1);
    let task = new_task(77, &world.running()[0].definition, other_than(record(&world).home));

    let start = StartTasks { cluster: world.key.cluster.clone(), tasks: vec![task], token: None };
    let Output::Tasks { rejected, .. } = world.builder.accept(Command::StartTasks(start)) else { panic!() };
    assert!(rejected[0].1.to_string().contains("the volume db is on i-"), "{rejected:?}");
}

#[test]
fn exclusive_volume_admits_one_task() {
    let world = serving("exclusive", 2);

    assert_eq!(world.running().len(), 1);
    assert!(world.has_event("exclusive use admits only one task"), "{}", world.events(5));
}

#[test]
fn failure_to_place_is_reported_again_after_a_steady_state() {
    let mut world = serving("exclusive", 2);
    world.scale(1).run_for_ms(10_000);
    assert!(world.events(1).contains("steady state"), "{}", world.events(5));

    world.scale(2).run_for_ms(10_000);
    assert!(world.events(1).contains("unable to place"), "{}", world.events(5));
}

#[test]
fn service_with_an_exclusive_volume_is_updated_if_it_may_stop_its_task() {
    for (minimum_percent, maximum_percent, is_updated) in [(0, 100, true), (0, 200, true), (100, 200, false)]
    {
        let mut world = serving("exclusive", 1);
        let next = definition(&mut world, &["db"], "exclusive");

        world.configure(minimum_percent, maximum_percent).deploy(&next).run_for_ms(120_000);
        let running = Vec::from_iter(world.running().iter().map(|task| task.definition == next));
        assert_eq!(running, [is_updated], "{minimum_percent}: {}", world.events(5));
    }
}

#[test]
fn service_is_updated_to_a_volume_that_becomes_exclusive() {
    for label in ["", "true"] {
        let mut world = serving(label, 1);
        let before = hosts(&world);
        let next = definition(&mut world, &["db"], "exclusive");

        world.deploy(&next).run_for_ms(120_000);
        assert_eq!(world.running()[0].definition, next, "{label}: {}", world.events(5));
        assert_eq!((world.running().len(), hosts(&world)), (1, before));
    }
}

#[test]
fn task_with_exclusive_use_keeps_out_a_task_that_would_share() {
    let mut world = serving("true", 1);
    let sharing = world.running()[0].definition.clone();
    let next = definition(&mut world, &["db"], "exclusive");
    world.scale(0).run_for_ms(60_000).deploy(&next).scale(1).run_for_ms(120_000);

    let state = world.builder.state();
    let spec = &state.task_definition(&sharing).unwrap().spec;
    let obstacle = state.volume_constraint(&world.key.cluster, spec).unwrap().obstacle;
    assert!(obstacle.is_some_and(|cause| cause.contains("exclusive use admits only one task")));
}

#[test]
fn only_one_deployment_takes_an_exclusive_volume_after_a_crash() {
    for (old, new) in [("exclusive", "exclusive"), ("true", "exclusive")] {
        let mut world = serving(old, 1);
        let next = definition(&mut world, &["db"], new);
        world.configure(100, 200).deploy(&next).run_for_ms(60_000);

        let task = world.running()[0].id;
        world.kill(task).run_for_ms(120_000);
        assert_eq!(world.running().len(), 1, "{old}: {}", world.events(5));
    }
}

#[test]
fn service_waits_for_a_lost_or_drained_home_and_says_why() {
    let mut world = serving("true", 1);
    let home = record(&world).home;

    world.set_status(home.0, InstanceStatus::Draining).run_for_ms(120_000);
    assert!(world.running().is_empty() && world.has_event("barque volume move"), "{}", world.events(5));

    let deregister = |force| {
        Command::DeregisterInstance(DeregisterInstance {
            cluster: "default".parse().unwrap(),
            instance: home,
            force,
        })
    };
    let refusal = world.builder.apply(deregister(false)).outcome.unwrap_err().to_string();
    assert!(refusal.contains("only copy of these volumes: db"), "{refusal}");

    world.builder.accept(deregister(true));
    world.run_for_ms(600_000);
    assert!(world.tasks().is_empty() && world.has_event("has been deregistered"), "{}", world.events(5));
    assert!(barque_reconcile::misfit(world.builder.state(), &world.service()).is_some());
}

#[test]
fn relocation_needs_a_current_hold_and_stopped_tasks() {
    let mut world = serving("true", 1);
    let home = other_than(record(&world).home);
    let relocate = |id| VolumeChange::Relocate { id, home, is_new_copy: true };

    hold(&mut world, 5).unwrap();
    assert!(hold(&mut world, 6).unwrap_err().contains("another operation"));
    assert!(change(&mut world, "db", relocate(5)).unwrap_err().contains("is used by the task"));

    // The task that starts after the hold has expired may write, so the holder's copy is out of date.
    let task = world.running()[0].id;
    world.kill(task).run_for_ms(30_000);
    assert!(world.tasks().is_empty());
    world.run_for_ms(60_000);
    change(&mut world, "db", VolumeChange::Release { id: 0 }).unwrap();
    world.run_for_ms(60_000);
    assert_eq!(world.running().len(), 1);
    assert!(hold(&mut world, 5).is_err() && change(&mut world, "db", relocate(5)).is_err());

    hold(&mut world, 9).unwrap();
    let task = world.running()[0].id;
    world.kill(task);
    change(&mut world, "db", relocate(9)).unwrap();
    world.run_for_ms(120_000);
    assert_eq!((hosts(&world), record(&world).copy_name()), ([home].into(), "db.g9".into()));
}

#[test]
fn volumes_with_different_homes_are_reported() {
    let mut world = serving("true", 1);
    let home = other_than(record(&world).home);
    change(&mut world, "logs", VolumeChange::Create { home, labels: [].into() }).unwrap();

    let both = definition(&mut world, &["db", "logs"], "true");
    world.configure(100, 200).deploy(&both).run_for_ms(60_000);
    assert!(world.running().iter().all(|task| task.definition != both));
    assert!(world.has_event("but logs is on"), "{}", world.events(5));
}
