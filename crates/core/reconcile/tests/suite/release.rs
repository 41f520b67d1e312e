//! Placement on capacity that stopping tasks are releasing.

use barque_model::{
    Attribute, InstanceId, Resources, TaskDefinitionId, TaskId, TaskStatus, Verbatim, attribute,
};
use barque_placement::Request;
use barque_reconcile::view::{Placer, UncachedPlacer};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{RegisterInstance, StartTasks};
use barque_state::{Command, EARLY_RELEASE_LEVEL, Output};

/// Creates one instance with 2048 CPU units, on which a task is RUNNING with desired status STOPPED.
fn stopping(level: u32, cpu_units: u32, ports: &[u16]) -> (Builder, TaskDefinitionId) {
    let mut builder = Builder::new("default");
    builder.accept(Command::RaiseFeatureLevel(level));
    let instance = builder.instance(1, "a", 2048, 4096);
    let definition = builder.definition("job", cpu_units, 64, ports);
    let task = builder.task(10, &definition, instance);
    builder.report(task, TaskStatus::Running).stop(task);
    (builder, definition)
}

/// Returns the instances of `count` new tasks, followed by the reasons for the unplaced ones.
fn place(builder: &Builder, definition: &TaskDefinitionId, count: u32, seed: u64) -> String {
    let state = builder.state();
    let request = Request::new(&state.task_definition(definition).unwrap().spec, "new", count).unwrap();
    let placement = UncachedPlacer.place(state, &builder.key("any").cluster, &request, seed);
    let placed = placement.placed.iter().map(|placed| placed.instance.0.to_string());
    let reasons = placement.unplaced.iter().flat_map(|failure| &failure.reasons);
    placed.chain(reasons.map(|(_, failure)| failure.reason().to_owned())).collect::<Vec<_>>().join(" ")
}

/// Returns how many of two new tasks the state machine accepts on the first instance.
fn start_two(builder: &mut Builder, definition: &TaskDefinitionId) -> usize {
    let tasks = [11, 12].map(|number| new_task(number, definition, InstanceId(1))).to_vec();
    let command = StartTasks { cluster: builder.key("any").cluster, tasks, token: None };
    let Output::Tasks { accepted, .. } = builder.accept(Command::StartTasks(command)) else { panic!() };
    assert_eq!(builder.state().check(), Vec::<String>::new());
    accepted.len()
}

#[test]
fn reservation_of_stopping_task_is_reassigned_once() {
    for (cpu_units, ports, reason) in [(1500, &[][..], "RESOURCE:CPU"), (1, &[8080], "RESOURCE:PORTS")] {
        let (mut builder, definition) = stopping(EARLY_RELEASE_LEVEL, cpu_units, ports);
        assert_eq!(place(&builder, &definition, 2, 0), format!("1 {reason}"));
        assert_eq!(start_two(&mut builder, &definition), 1);
        assert_eq!(place(&builder, &definition, 1, 0), reason);
        builder.report(TaskId(10), TaskStatus::Stopped);
        assert_eq!(place(&builder, &definition, 1, 0), reason, "the successor keeps the reservation");
        assert_eq!(builder.state().check(), Vec::<String>::new());
    }
}

#[test]
fn free_capacity_is_used_first() {
    let (mut builder, definition) = stopping(EARLY_RELEASE_LEVEL, 1500, &[]);
    builder.instance(2, "a", 2048, 4096);
    for seed in 0..16 {
        assert_eq!(place(&builder, &definition, 2, seed), "2 1");
    }
}

#[test]
fn stopping_daemon_keeps_capacity_for_its_replacement() {
    let mut builder = Builder::new("default");
    builder.accept(Command::RaiseFeatureLevel(EARLY_RELEASE_LEVEL));
    let instance = builder.instance(1, "a", 2048, 4096);
    let definition = builder.definition("job", 1500, 64, &[]);
    builder.daemon("daemon", &definition);
    let task = builder.service_task(10, "daemon", instance);
    builder.stop(task);
    assert_eq!(place(&builder, &definition, 1, 0), "RESOURCE:CPU");
}

#[test]
fn nothing_is_reassigned_below_the_feature_level() {
    let (mut builder, definition) = stopping(EARLY_RELEASE_LEVEL - 1, 1500, &[]);
    assert_eq!(place(&builder, &definition, 1, 0), "RESOURCE:CPU");
    assert_eq!(start_two(&mut builder, &definition), 0);
}

#[test]
fn nothing_is_reassigned_on_agent_without_task_queue() {
    let old = [attribute::INCARNATION];
    for (names, accepted) in [(&old[..], 0), (&[attribute::INCARNATION, attribute::TASK_QUEUE], 1)] {
        let (mut builder, definition) = stopping(EARLY_RELEASE_LEVEL, 1500, &[]);
        builder.accept(Command::RegisterInstance(RegisterInstance {
            id: InstanceId(1),
            cluster: builder.key("any").cluster,
            name: "i-1".into(),
            registered: Resources { cpu_units: 2048, memory_mib: 4096 },
            reserved_ports: Vec::new(),
            attributes: names.iter().map(|name| Attribute { name: (*name).into(), value: None }).collect(),
            devices: Vec::new(),
            agent_version: String::new(),
            runtime_version: String::new(),
            verbatim: Verbatim::default(),
        }));
        assert_eq!(place(&builder, &definition, 1, 0) == "1", accepted == 1);
        assert_eq!(start_two(&mut builder, &definition), accepted);
    }
}
