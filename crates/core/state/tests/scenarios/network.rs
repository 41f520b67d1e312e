//! The task network and `awsvpc` tasks.

use crate::{apply_and_show, check, cluster_name};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    Attribute, ContainerDefinition, DeploymentId, FailureCause, Family, InstanceId, NetworkConfiguration,
    SubnetId, TaskDefinitionId, TaskId, TaskStatus, Verbatim, attribute,
};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{
    AdvanceDeployment, DeploymentStep, DeregisterInstance, NewTask, RegisterInstance, ServiceChanges,
    SetNetworkRange, StartTasks, UpdateService,
};
use barque_state::{Command, State};
use expect_test::expect;

pub(crate) fn definition(world: &mut Builder) -> TaskDefinitionId {
    let container = ContainerDefinition {
        name: "main".into(),
        image: "web".into(),
        memory_mib: Some(16),
        essential: true,
        ..ContainerDefinition::default()
    };
    let mut spec = TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![container]);
    spec.network_mode = NetworkMode::Awsvpc;
    world.register(spec)
}

/// Registers an instance in `zone` with a limit of two interfaces.
fn instance(world: &mut Builder, number: u128, zone: &str) -> InstanceId {
    let attribute =
        |name: &str, value: Option<&str>| Attribute { name: name.into(), value: value.map(Into::into) };
    let registered = barque_model::Resources { cpu_units: 1024, memory_mib: 1024 };
    world.accept(Command::RegisterInstance(RegisterInstance {
        id: InstanceId(number),
        cluster: cluster_name("default"),
        name: format!("i-{number}"),
        registered,
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: vec![
            attribute(attribute::AVAILABILITY_ZONE, Some(zone)),
            attribute(attribute::NETWORK_INTERFACES, Some("2")),
            attribute("ecs.capability.task-eni", None),
        ],
        agent_version: "1.0.0".into(),
        runtime_version: "sim".into(),
        verbatim: Verbatim::default(),
    }));
    InstanceId(number)
}

fn start(tasks: Vec<NewTask>) -> Command {
    Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token: None })
}

fn range(text: &str) -> Command {
    Command::SetNetworkRange(SetNetworkRange { range: text.parse().unwrap() })
}

fn only_zone(zone: &str) -> Option<NetworkConfiguration> {
    Some(NetworkConfiguration { subnets: vec![SubnetId::of(zone)], ..NetworkConfiguration::default() })
}

fn addresses(state: &State) -> String {
    let address = |task: &std::sync::Arc<barque_model::Task>| {
        let interface = task.interface.unwrap();
        format!(
            "{} {}{}\n",
            task.id.0,
            interface.address,
            if interface.is_released { " released" } else { "" }
        )
    };
    state.tasks().map(address).collect()
}

#[test]
fn task_holds_address_until_stopped() {
    check(
        |world: &mut Builder| {
            let web = definition(world);
            let a = instance(world, 1, "a");
            let b = instance(world, 2, "b");
            let first = world.task(1, &web, a);
            world.task(2, &web, b);
            world.report(first, TaskStatus::Running).stop(first);
            world.task(3, &web, a);
            let mut text = addresses(world.state());
            text += &apply_and_show(world, start(vec![new_task(4, &web, a)]));
            world.report(first, TaskStatus::Stopped);
            world.task(5, &web, a);
            text + &addresses(world.state())
        },
        expect![[r#"
            1 10.178.0.4
            2 10.178.16.4
            3 10.178.0.5
            rejected 4: Container instance 00000000000000000000000000000001 has reached its network interface limit.
            1 10.178.0.4 released
            2 10.178.16.4
            3 10.178.0.5
            5 10.178.0.6
        "#]],
    );
}

#[test]
fn task_is_placed_only_in_its_subnets() {
    check(
        |world: &mut Builder| {
            let web = definition(world);
            let a = instance(world, 1, "a");
            let b = instance(world, 2, "b");
            let task_in_zone_b =
                |number, instance| NewTask { network: only_zone("b"), ..new_task(number, &web, instance) };
            apply_and_show(world, start(vec![task_in_zone_b(1, a), task_in_zone_b(2, b)]))
        },
        expect![[r#"
            task 2 PROVISIONING->RUNNING v1
            rejected 1: Container instance 00000000000000000000000000000001 is in none of the subnets of the network configuration.
              TaskStarted 2
        "#]],
    );
}

/// The host may be partitioned and still running the task.
#[test]
fn lost_task_keeps_address() {
    check(
        |world: &mut Builder| {
            let web = definition(world);
            let a = instance(world, 1, "a");
            world.task(1, &web, a);
            let cluster = cluster_name("default");
            world.accept(Command::DeregisterInstance(DeregisterInstance {
                cluster,
                instance: a,
                force: true,
            }));
            assert!(world.state().task(TaskId(1)).unwrap().is_stopped());
            addresses(world.state()) + &apply_and_show(world, range("10.0.0.0/16"))
        },
        expect![[r#"
            1 10.178.0.4
            rejected: The task network is in use: its range can change once no task has an address.
        "#]],
    );
}

#[test]
fn range_can_change_while_unused() {
    check(
        |world: &mut Builder| {
            let web = definition(world);
            let a = instance(world, 1, "a");
            let before = world.state().network().subnets()[0].id;
            let mut text = apply_and_show(world, range("10.9.0.0/16"));
            text += &apply_and_show(world, range("10.9.0.0/16"));
            text += &apply_and_show(world, range("10.9.0.0/30"));
            assert_eq!(world.state().network().subnets()[0].id, before);
            world.task(1, &web, a);
            text + &addresses(world.state())
        },
        expect![[r#"
            done
              NetworkChanged
            done
            rejected: The range of the task network must be a /8 to /24, not 10.9.0.0/30.
            1 10.9.0.4
        "#]],
    );
}

#[test]
fn network_change_starts_deployment_and_rollback_restores_it() {
    check(
        |world: &mut Builder| {
            let web = definition(world);
            instance(world, 1, "a");
            let key = world.service("site", &web, 1);
            let update = |network, deployment| {
                let changes = ServiceChanges { network, ..ServiceChanges::default() };
                Command::UpdateService(UpdateService {
                    key: key.clone(),
                    changes,
                    deployment: DeploymentId(deployment),
                })
            };
            world.accept(update(only_zone("a"), 7));
            world.accept(update(only_zone("a"), 8));
            world.accept(update(None, 9));
            let service = world.state().service(&key).unwrap();
            let ids: Vec<u64> = service.deployments.iter().map(|deployment| deployment.id.0).collect();
            assert_eq!(ids.len(), 2, "repeating the same network starts no deployment");
            assert_eq!(service.revisions[0].network, only_zone("a"));
            assert_eq!(service.revisions[1].network, None);
            let first = service.revisions[1].id;
            let step = DeploymentStep::Fail { cause: FailureCause::Request, rollback_to: Some(first) };
            let key = key.clone();
            let deployment = DeploymentId(7);
            let rollback = AdvanceDeployment { key: key.clone(), deployment, step, events: Vec::new() };
            world.accept(Command::AdvanceDeployment(rollback));
            assert_eq!(world.state().service(&key).unwrap().network, None);
            format!("{} deployments, the newest was {}\n", ids.len(), ids[0])
        },
        expect![[r#"
            2 deployments, the newest was 7
        "#]],
    );
}
