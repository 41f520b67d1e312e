use crate::support::render;
use crate::{check, cluster_name, tell};
use barque_model::{Attribute, InstanceId, InstanceStatus, Port, Protocol, Resources, TaskStatus};
use barque_state::Command;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{
    DeregisterInstance, RegisterInstance, SetInstanceStatus, SetInstancesConnected, StartTasks,
};
use expect_test::expect;

fn describe(cluster: &str, cpu_units: u32) -> RegisterInstance {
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
    }
}

fn register(cluster: &str, cpu_units: u32) -> Command {
    Command::RegisterInstance(describe(cluster, cpu_units))
}

fn set_status(number: u128, status: InstanceStatus) -> Command {
    let (cluster, instance) = (cluster_name("default"), InstanceId(number));
    Command::SetInstanceStatus(SetInstanceStatus { cluster, instance, status })
}

fn deregister(cluster: &str, force: bool) -> Command {
    let (cluster, instance) = (cluster_name(cluster), InstanceId(1));
    Command::DeregisterInstance(DeregisterInstance { cluster, instance, force })
}

fn start(world: &mut Builder, number: u128, cpu_units: u32) -> String {
    let job = world.definition("job", cpu_units, 128, &[]);
    let tasks = vec![new_task(number, &job, InstanceId(1))];
    tell(world, Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token: None }))
}

#[test]
fn an_agent_that_comes_back_changes_only_what_is_new() {
    check(
        |world| {
            let mut text = tell(world, register("default", 1024));
            text += &tell(world, register("default", 1024));
            world.accept(set_status(1, InstanceStatus::Draining));
            world.set_connected(InstanceId(1), false);
            text += &tell(world, register("default", 2048));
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
fn an_instance_needs_an_active_cluster_and_stays_in_it() {
    check(
        |world| {
            let mut text = tell(world, register("none", 1024));
            world.accept(register("default", 1024));
            let name = cluster_name("other");
            let tags = Vec::new();
            world.accept(Command::CreateCluster(barque_state::command::CreateCluster { name, tags }));
            text += &tell(world, register("other", 1024));
            text + &tell(world, deregister("other", false))
        },
        expect![[r#"
            rejected: Cluster not found.
            rejected: Container instance 00000000000000000000000000000001 is registered in cluster default and cannot move.
            rejected: The specified container instance was not found.
        "#]],
    );
}

#[test]
fn attributes_and_ports_are_kept_in_order_and_once() {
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
                ..describe("default", 1024)
            };
            world.accept(Command::RegisterInstance(command));
            let instance = world.state().instance(InstanceId(1)).unwrap();
            let (stack, os) = (instance.attribute("stack"), instance.attribute("ecs.os-type"));
            format!("{} {stack:?} {os:?} {:?}", instance.attributes.len(), instance.reserved_ports)
        },
        expect![[
            r#"2 Some("prod") Some("linux") [Port { protocol: Tcp, number: 22 }, Port { protocol: Tcp, number: 51678 }]"#
        ]],
    );
}

#[test]
fn nothing_more_fits_on_a_machine_that_became_smaller_than_its_tasks() {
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
            refused 2: Container instance 00000000000000000000000000000001 has 0 CPU units and 0 MiB free, the task takes 0 and 128.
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
            let mut text = tell(world, set_status(1, InstanceStatus::Draining));
            text += &tell(world, set_status(1, InstanceStatus::Draining));
            text += &start(world, 1, 128);
            text += &tell(world, set_status(1, InstanceStatus::Active));
            text += &tell(world, set_status(1, InstanceStatus::Inactive));
            text += &tell(world, set_status(1, InstanceStatus::Deregistering));
            text + &tell(world, set_status(9, InstanceStatus::Active))
        },
        expect![[r#"
            instance 1 DRAINING v2
              InstanceUpdated 1
            instance 1 DRAINING v2
            refused 1: Container instance 00000000000000000000000000000001 is not active.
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
            let mut text = tell(world, Command::SetInstancesConnected(SetInstancesConnected { changes }));
            text += &start(world, 1, 128);
            let since = |number| world.state().instance(InstanceId(number)).unwrap().connectivity_changed_at;
            text + &format!("1 since {}, 2 since {}", since(1), since(2))
        },
        expect![[r#"
            done
              InstanceUpdated 1
            refused 1: The agent of container instance 00000000000000000000000000000001 is not connected.
            1 since 1005.000, 2 since 1000.000"#]],
    );
}

#[test]
fn deregistration_by_force_ends_the_tasks() {
    check(
        |world| {
            world.accept(register("default", 1024));
            start(world, 1, 128);
            start(world, 2, 128);
            start(world, 3, 128);
            let [first, second, third] = [1, 2, 3].map(barque_model::TaskId);
            world.report(first, TaskStatus::Running).report(second, TaskStatus::Running).stop(second);
            world.report(third, TaskStatus::Stopped);
            let mut text = tell(world, deregister("default", false));
            text += &tell(world, deregister("default", true));
            text += &tell(world, deregister("default", true));
            // Its agent comes back: as a new instance, with no tasks.
            text += &tell(world, register("default", 1024));
            text + &render(world.state())
        },
        expect![[r#"
            rejected: Found running tasks on the instance.
            instance 1 INACTIVE v2
              TaskStopped 1
              TaskStopped 2
              InstanceDeregistered 1
            rejected: The specified container instance was not found.
            instance 1 ACTIVE v1
              InstanceRegistered 1
            instance 1 ACTIVE connected cpu=0/1024 mem=0/1024 ports=[] running=0 pending=0
            task 1 on 1 STOPPED->STOPPED TerminationNotice "Container instance deregistration forced by user" v3 g14
            task 2 on 1 STOPPED->STOPPED UserInitiated "Task stopped by user" v4 g11
            task 3 on 1 STOPPED->STOPPED TaskFailedToStart "Task failed to start" v2 g12
        "#]],
    );
}

#[test]
fn a_deregistered_instance_can_be_described_for_an_hour() {
    let mut world = Builder::new("default");
    world.accept(register("default", 1024));
    world.accept(deregister("default", false));
    let status = |world: &Builder| {
        let former = world.state().former_instance(InstanceId(1));
        former.map(|instance| (instance.status, instance.connected))
    };
    assert_eq!(status(&world), Some((InstanceStatus::Inactive, false)));
    let parts = world.state().to_parts();
    assert!(
        barque_state::State::from_parts(parts).former_instance(InstanceId(1)).is_some(),
        "in snapshots too"
    );
    world.wait_ms(60 * 60 * 1000 + 1).definition("any", 1, 64, &[]);
    assert_eq!(status(&world), None);
    // One that comes back is no former one any more.
    world.accept(register("default", 1024));
    world.accept(deregister("default", false));
    world.accept(register("default", 1024));
    assert_eq!(status(&world), None);
    assert_eq!(world.state().check(), Vec::<String>::new());
}
