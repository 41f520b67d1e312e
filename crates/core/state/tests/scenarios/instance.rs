use crate::support::render;
use crate::{apply_and_show, check, cluster_name};
use barque_model::{Attribute, InstanceId, InstanceStatus, Port, Protocol, Resources, TaskStatus, Verbatim};
use barque_state::Command;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{
    DeregisterInstance, RegisterInstance, SetInstanceStatus, SetInstancesConnected, StartTasks,
};
use expect_test::expect;

fn registration(cluster: &str, cpu_units: u32) -> RegisterInstance {
    RegisterInstance {
        id: InstanceId(1),
        cluster: cluster_name(cluster),
        name: "i-1".into(),
        registered: Resources { cpu_units, memory_mib: 1024 },
        reserved_ports: Vec::new(),
        attributes: Vec::new(),
        devices: Vec::new(),
        agent_version: "1.0.0".into(),
        runtime_version: "sim".into(),
        verbatim: Verbatim::default(),
    }
}

fn register(cluster: &str, cpu_units: u32) -> Command {
    Command::RegisterInstance(registration(cluster, cpu_units))
}

fn set_status(number: u128, status: InstanceStatus) -> Command {
    let cluster = cluster_name("default");
    let instance = InstanceId(number);
    Command::SetInstanceStatus(SetInstanceStatus { cluster, instance, status })
}

fn deregister(cluster: &str, force: bool) -> Command {
    let cluster = cluster_name(cluster);
    let instance = InstanceId(1);
    Command::DeregisterInstance(DeregisterInstance { cluster, instance, force })
}

fn start(world: &mut Builder, number: u128, cpu_units: u32) -> String {
    let job = world.definition("job", cpu_units, 128, &[]);
    let tasks = vec![new_task(number, &job, InstanceId(1))];
    apply_and_show(
        world,
        Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token: None }),
    )
}

#[test]
fn reregistration_updates_only_changed_fields() {
    check(
        |world| {
            let mut text = apply_and_show(world, register("default", 1024));
            text += &apply_and_show(world, register("default", 1024));
            world.accept(set_status(1, InstanceStatus::Draining));
            world.set_connected(InstanceId(1), false);
            text += &apply_and_show(world, register("default", 2048));
            text + &render(world.state())
        },
        expect![[r#"
            instance 1 ACTIVE v1
              NetworkChanged
              InstanceRegistered 1
            instance 1 ACTIVE v1
            instance 1 DRAINING v4
              InstanceRegistered 1
            instance 1 DRAINING connected cpu=0/2048 mem=0/1024 ports=[] running=0 pending=0
        "#]],
    );
}

#[test]
fn instance_requires_active_cluster_and_cannot_move() {
    check(
        |world| {
            let mut text = apply_and_show(world, register("none", 1024));
            world.accept(register("default", 1024));
            let name = cluster_name("other");
            let tags = Vec::new();
            world.accept(Command::CreateCluster(barque_state::command::CreateCluster { name, tags }));
            text += &apply_and_show(world, register("other", 1024));
            text + &apply_and_show(world, deregister("other", false))
        },
        expect![[r#"
            rejected: Cluster not found.
            rejected: Container instance 00000000000000000000000000000001 is registered in cluster default and cannot move.
            rejected: The specified container instance was not found.
        "#]],
    );
}

#[test]
fn attributes_and_ports_are_sorted_and_deduplicated() {
    check(
        |world| {
            let attribute =
                |name: &str, value: &str| Attribute { name: name.into(), value: Some(value.into()) };
            let port = |number| Port { protocol: Protocol::Tcp, number };
            let command = RegisterInstance {
                attributes: vec![
                    attribute("stack", "prod"),
                    attribute("ecs.os-type", "linux"),
                    attribute("stack", "x"),
                ],
                reserved_ports: vec![port(51678), port(22), port(22)],
                ..registration("default", 1024)
            };
            world.accept(Command::RegisterInstance(command));
            let instance = world.state().instance(InstanceId(1)).unwrap();
            let stack = instance.attribute("stack");
            let os = instance.attribute("ecs.os-type");
            format!("{} {stack:?} {os:?} {:?}", instance.attributes.len(), instance.reserved_ports)
        },
        expect![[
            r#"2 Some("prod") Some("linux") [Port { protocol: Tcp, number: 22 }, Port { protocol: Tcp, number: 51678 }]"#
        ]],
    );
}

#[test]
fn shrunk_instance_accepts_no_more_tasks() {
    check(
        |world| {
            world.accept(register("default", 1024));
            start(world, 1, 800);
            world.accept(register("default", 512));
            let mut text = start(world, 2, 0) + &render(world.state());
            let first = barque_model::TaskId(1);
            world.report(first, TaskStatus::Stopped);
            text += &start(world, 3, 500);
            text
        },
        expect![[r#"
            rejected 2: Container instance 00000000000000000000000000000001 has 0 CPU units and 0 MiB free, but the task requires 0 and 128.
            instance 1 ACTIVE connected cpu=800/512 mem=128/1024 ports=[] running=0 pending=1
            task 1 on 1 PENDING->RUNNING v1 g4
            task 3 PENDING->RUNNING v1
              TaskStarted 3
        "#]],
    );
}

#[test]
fn status_is_active_or_draining() {
    check(
        |world| {
            world.accept(register("default", 1024));
            let mut text = apply_and_show(world, set_status(1, InstanceStatus::Draining));
            text += &apply_and_show(world, set_status(1, InstanceStatus::Draining));
            text += &start(world, 1, 128);
            text += &apply_and_show(world, set_status(1, InstanceStatus::Active));
            text += &apply_and_show(world, set_status(1, InstanceStatus::Inactive));
            text += &apply_and_show(world, set_status(1, InstanceStatus::Deregistering));
            text + &apply_and_show(world, set_status(9, InstanceStatus::Active))
        },
        expect![[r#"
            instance 1 DRAINING v2
              InstanceUpdated 1
            instance 1 DRAINING v2
            rejected 1: Container instance 00000000000000000000000000000001 is not active.
            instance 1 ACTIVE v3
              InstanceUpdated 1
            rejected: Container instance status should be one of [ACTIVE, DRAINING].
            rejected: Container instance status should be one of [ACTIVE, DRAINING].
            rejected: The specified container instance was not found.
        "#]],
    );
}

#[test]
fn connectivity_is_recorded_when_it_changes() {
    check(
        |world| {
            world.instance(1, "a", 1024, 1024);
            world.instance(2, "a", 1024, 1024);
            world.wait_ms(5_000);
            let changes = vec![(InstanceId(1), false), (InstanceId(2), true), (InstanceId(9), false)];
            let mut text =
                apply_and_show(world, Command::SetInstancesConnected(SetInstancesConnected { changes }));
            text += &start(world, 1, 128);
            let since = |number| world.state().instance(InstanceId(number)).unwrap().connectivity_changed_at;
            text + &format!("1 since {}, 2 since {}", since(1), since(2))
        },
        expect![[r#"
            done
              InstanceUpdated 1
            rejected 1: The agent of container instance 00000000000000000000000000000001 is not connected.
            1 since 1005.000, 2 since 1000.000"#]],
    );
}

#[test]
fn forced_deregistration_stops_tasks() {
    check(
        |world| {
            world.accept(register("default", 1024));
            start(world, 1, 128);
            start(world, 2, 128);
            start(world, 3, 128);
            let [first, second, third] = [1, 2, 3].map(barque_model::TaskId);
            world.report(first, TaskStatus::Running).report(second, TaskStatus::Running).stop(second);
            world.report(third, TaskStatus::Stopped);
            let mut text = apply_and_show(world, deregister("default", false));
            text += &apply_and_show(world, deregister("default", true));
            text += &apply_and_show(world, deregister("default", true));
            // The agent registers again, as a new instance without tasks.
            text += &apply_and_show(world, register("default", 1024));
            text + &render(world.state())
        },
        expect![[r#"
            rejected: Found running tasks on the instance.
            instance 1 INACTIVE v2
              TaskStopped 1
              TaskStopped 2
              InstanceDeregistered 1
            rejected: The specified container instance was not found.
            instance 1 ACTIVE v3
              InstanceRegistered 1
            instance 1 ACTIVE connected cpu=0/1024 mem=0/1024 ports=[] running=0 pending=0
            task 1 on 1 STOPPED->STOPPED TerminationNotice "Container instance deregistration forced by user" v3 g14
            task 2 on 1 STOPPED->STOPPED UserInitiated "Task stopped by user" v4 g11
            task 3 on 1 STOPPED->STOPPED TaskFailedToStart "Task failed to start" v2 g12
        "#]],
    );
}

#[test]
fn deregistered_instance_is_describable_for_one_hour() {
    let mut world = Builder::new("default");
    world.accept(register("default", 1024));
    world.accept(deregister("default", false));
    let status = |world: &Builder| {
        let deregistered = world.state().deregistered_instance(InstanceId(1));
        deregistered.map(|instance| (instance.status, instance.connected))
    };
    assert_eq!(status(&world), Some((InstanceStatus::Inactive, false)));
    let parts = world.state().to_parts();
    assert!(
        barque_state::State::from_parts(parts).deregistered_instance(InstanceId(1)).is_some(),
        "snapshots include deregistered instances"
    );
    world.wait_ms(60 * 60 * 1000 + 1).definition("any", 1, 64, &[]);
    assert_eq!(status(&world), None);
    // Registering again removes the deregistered record.
    world.accept(register("default", 1024));
    world.accept(deregister("default", false));
    world.accept(register("default", 1024));
    assert_eq!(status(&world), None);
    assert_eq!(world.state().check(), Vec::<String>::new());
}

#[test]
fn instances_are_indexed_by_name_and_by_time_of_disconnect() {
    let mut world = Builder::new("default");
    let ids: Vec<InstanceId> = (1..=20).map(|number| world.instance(number, "a", 1024, 1024)).collect();
    let changes = ids[..10].iter().map(|id| (*id, false)).collect();
    world.accept(Command::SetInstancesConnected(SetInstancesConnected { changes }));
    let first = world.now();
    let second = world.wait_ms(1000).set_connected(ids[10], false).now();
    let disconnects =
        |world: &Builder| world.state().disconnects(&cluster_name("default")).collect::<Vec<_>>();
    let zone = barque_state::zone_key("a");
    assert_eq!(disconnects(&world), [(first, zone, 10), (second, zone, 1)]);
    world.set_connected(ids[10], true);
    world.accept(Command::RegisterInstance(RegisterInstance {
        id: ids[1],
        name: "i-1".into(),
        ..registration("default", 1024)
    }));
    let named =
        |world: &Builder, name| world.state().instances_named(name).map(|it| it.id).collect::<Vec<_>>();
    assert_eq!((named(&world, "i-1"), named(&world, "i-2")), (ids[..2].to_vec(), Vec::new()));
    world.accept(deregister("default", false));
    assert_eq!(named(&world, "i-1"), [ids[1]]);
    assert_eq!(disconnects(&world), [(first, zone, 8)]);
}
