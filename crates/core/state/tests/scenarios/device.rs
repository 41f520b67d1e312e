//! GPUs: who gets which, and that none is given twice.

use crate::{check, cluster_name};
use barque_model::container_definition::{ResourceRequirement, ResourceType};
use barque_model::device::Device;
use barque_model::task::ContainerOverride;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ContainerDefinition, Family, InstanceId, Resources, TaskDefinitionId, TaskId, TaskOverride, TaskStatus,
};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{NewTask, RegisterInstance, StartTasks};
use barque_state::{Command, Output};
use expect_test::expect;

/// A machine with so many GPUs.
fn machine(world: &mut Builder, gpus: u32) {
    let device = |number: u32| Device { kind: ResourceType::Gpu, id: format!("GPU-{number}") };
    world.accept(Command::RegisterInstance(RegisterInstance {
        id: InstanceId(1),
        cluster: cluster_name("default"),
        name: "i-1".into(),
        registered: Resources { cpu_units: 4096, memory_mib: 4096 },
        reserved_ports: Vec::new(),
        attributes: vec![barque_model::Attribute { name: "barque.capability.gpu".into(), value: None }],
        devices: (0..gpus).map(device).collect(),
        agent_version: String::new(),
        runtime_version: String::new(),
    }));
}

/// A definition whose containers want these amounts.
fn wants(world: &mut Builder, amounts: &[&str]) -> TaskDefinitionId {
    let container = |(at, amount): (usize, &&str)| ContainerDefinition {
        name: format!("c{at}"),
        image: "image".into(),
        memory_mib: Some(64),
        essential: true,
        resource_requirements: vec![ResourceRequirement {
            kind: ResourceType::Gpu,
            value: (*amount).into(),
            sharing: None,
        }],
        ..ContainerDefinition::default()
    };
    let containers = amounts.iter().enumerate().map(container).collect();
    world.register(TaskDefinitionSpec::new(Family::new("train").unwrap(), containers))
}

/// Starts a task and says what it got, or why it did not start.
fn start(world: &mut Builder, number: u128, amounts: &[&str]) -> String {
    start_with(world, number, amounts, TaskOverride::default())
}

fn start_with(world: &mut Builder, number: u128, amounts: &[&str], overrides: TaskOverride) -> String {
    let definition = wants(world, amounts);
    let tasks = vec![NewTask { overrides, ..new_task(number, &definition, InstanceId(1)) }];
    let start = StartTasks { cluster: cluster_name("default"), tasks, token: None };
    let Output::Tasks { accepted, refused } = world.accept(Command::StartTasks(start)) else {
        panic!("tasks are answered with tasks");
    };
    let share = |share: &barque_model::device::DeviceShare| {
        format!(" {} {} {}", share.container, share.device.id, share.thousandths)
    };
    let got = accepted.iter().flat_map(|task| &task.devices).map(share);
    let why = refused.iter().map(|(_, rejection)| format!(" {rejection}"));
    format!("{number}:{}\n", got.chain(why).collect::<Vec<_>>().join(","))
}

#[test]
fn each_container_gets_its_gpus_and_a_stopped_task_gives_them_back() {
    check(
        |world| {
            machine(world, 3);
            let mut text = start(world, 1, &["1", "1"]);
            text += &start(world, 2, &["2"]);
            text += &start(world, 3, &["1"]);
            world.report(TaskId(1), TaskStatus::Stopped);
            text + &start(world, 4, &["2"])
        },
        expect![[r#"
            1: c0 GPU-0 1000, c1 GPU-1 1000
            2: Container instance 00000000000000000000000000000001 has not enough GPU resources free for the task.
            3: c0 GPU-2 1000
            4: c0 GPU-0 1000, c0 GPU-1 1000
        "#]],
    );
}

#[test]
fn parts_share_a_gpu_and_whole_ones_stay_whole() {
    check(
        |world| {
            machine(world, 2);
            let mut text = start(world, 1, &["0.5"]);
            text += &start(world, 2, &["0.3"]);
            text += &start(world, 3, &["0.3", "1"]);
            text + &start(world, 4, &["0.2", "1"])
        },
        expect![[r#"
            1: c0 GPU-0 500
            2: c0 GPU-0 300
            3: Container instance 00000000000000000000000000000001 has not enough GPU resources free for the task.
            4: c0 GPU-0 200, c1 GPU-1 1000
        "#]],
    );
}

#[test]
fn one_task_may_want_other_gpus_than_its_definition() {
    check(
        |world| {
            machine(world, 2);
            let over = |container: &str, value: &str| TaskOverride {
                containers: vec![ContainerOverride {
                    name: container.into(),
                    resource_requirements: vec![ResourceRequirement {
                        kind: ResourceType::Gpu,
                        value: value.into(),
                        sharing: None,
                    }],
                    ..ContainerOverride::default()
                }],
                ..TaskOverride::default()
            };
            let mut text = start_with(world, 1, &["1", "1"], over("c1", "0.5"));
            text += &start_with(world, 2, &["2"], over("c0", "many"));
            text + &start_with(world, 3, &["2"], over("c0", "0.5"))
        },
        expect![[r#"
            1: c0 GPU-0 1000, c1 GPU-1 500
            2: Invalid 'resourceRequirements' setting for container 'c0': 'many' is no number of GPUs.
            3: c0 GPU-1 500
        "#]],
    );
}
