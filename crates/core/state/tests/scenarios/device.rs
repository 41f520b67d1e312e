//! GPU allocation.

use crate::{check, cluster_name};
use barque_model::container_definition::{ResourceRequirement, ResourceType};
use barque_model::device::Device;
use barque_model::task::ContainerOverride;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ContainerDefinition, Family, InstanceId, Resources, TaskDefinitionId, TaskId, TaskOverride, TaskStatus,
    Verbatim,
};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{NewTask, RegisterInstance, StartTasks};
use barque_state::{Command, Output};
use expect_test::expect;

/// Registers an instance with the given number of GPUs.
fn register_gpu_instance(world: &mut Builder, gpus: u32) {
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
        verbatim: Verbatim::default(),
    }));
}

/// Registers a definition with one container per GPU amount.
fn gpu_definition(world: &mut Builder, amounts: &[&str]) -> TaskDefinitionId {
    let container = |(index, amount): (usize, &&str)| ContainerDefinition {
        name: format!("c{index}"),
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

/// Starts a task and describes its devices or its rejection.
fn start(world: &mut Builder, number: u128, amounts: &[&str]) -> String {
    start_with(world, number, amounts, TaskOverride::default())
}

fn start_with(world: &mut Builder, number: u128, amounts: &[&str], overrides: TaskOverride) -> String {
    let definition = gpu_definition(world, amounts);
    let tasks = vec![NewTask { overrides, ..new_task(number, &definition, InstanceId(1)) }];
    let start = StartTasks { cluster: cluster_name("default"), tasks, token: None };
    let Output::Tasks { accepted, rejected } = world.accept(Command::StartTasks(start)) else {
        panic!("expected Output::Tasks");
    };
    let share = |share: &barque_model::device::DeviceShare| {
        format!(" {} {} {}", share.container, share.device.id, share.thousandths)
    };
    let allocated = accepted.iter().flat_map(|task| &task.devices).map(share);
    let reasons = rejected.iter().map(|(_, rejection)| format!(" {rejection}"));
    format!("{number}:{}\n", allocated.chain(reasons).collect::<Vec<_>>().join(","))
}

#[test]
fn allocates_gpus_per_container_and_releases_on_stop() {
    check(
        |world| {
            register_gpu_instance(world, 3);
            let mut text = start(world, 1, &["1", "1"]);
            text += &start(world, 2, &["2"]);
            text += &start(world, 3, &["1"]);
            world.report(TaskId(1), TaskStatus::Stopped);
            text + &start(world, 4, &["2"])
        },
        expect![[r#"
            1: c0 GPU-0 1000, c1 GPU-1 1000
            2: Container instance 00000000000000000000000000000001 does not have enough GPU resources free for the task.
            3: c0 GPU-2 1000
            4: c0 GPU-0 1000, c0 GPU-1 1000
        "#]],
    );
}

#[test]
fn fractional_requests_pack_onto_one_gpu() {
    check(
        |world| {
            register_gpu_instance(world, 2);
            let mut text = start(world, 1, &["0.5"]);
            text += &start(world, 2, &["0.3"]);
            text += &start(world, 3, &["0.3", "1"]);
            text + &start(world, 4, &["0.2", "1"])
        },
        expect![[r#"
            1: c0 GPU-0 500
            2: c0 GPU-0 300
            3: Container instance 00000000000000000000000000000001 does not have enough GPU resources free for the task.
            4: c0 GPU-0 200, c1 GPU-1 1000
        "#]],
    );
}

#[test]
fn override_replaces_gpu_requirements() {
    check(
        |world| {
            register_gpu_instance(world, 2);
            let override_gpus = |container: &str, value: &str| TaskOverride {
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
            let mut text = start_with(world, 1, &["1", "1"], override_gpus("c1", "0.5"));
            text += &start_with(world, 2, &["2"], override_gpus("c0", "many"));
            text + &start_with(world, 3, &["2"], override_gpus("c0", "0.5"))
        },
        expect![[r#"
            1: c0 GPU-0 1000, c1 GPU-1 500
            2: Invalid 'resourceRequirements' setting for container 'c0': 'many' is not a number of GPUs.
            3: c0 GPU-1 500
        "#]],
    );
}

#[test]
fn gpu_of_stopping_task_is_reassigned_last() {
    let mut world = Builder::new("default");
    register_gpu_instance(&mut world, 2);
    let definition = gpu_definition(&mut world, &["1"]);
    let first = world.task(1, &definition, InstanceId(1));
    world.stop(first);
    let devices = [2, 3].map(|number| {
        let task = world.task(number, &definition, InstanceId(1));
        world.state().task(task).unwrap().devices[0].device.id.clone()
    });
    assert_eq!(devices, ["GPU-1", "GPU-0"]);
    assert_eq!(world.state().check(), Vec::<String>::new());
}
