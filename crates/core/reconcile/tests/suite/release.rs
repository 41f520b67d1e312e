//! Placement on capacity that stopping tasks are releasing.

use barque_model::{InstanceId, TaskDefinitionId, TaskId, TaskStatus};
use barque_placement::Request;
use barque_reconcile::view::{Placer, UncachedPlacer};
use barque_state::builder::{Builder, new_task};
use barque_state::command::StartTasks;
use barque_state::{Command, Output};

/// Creates one instance with 2048 CPU units, on which a task is RUNNING with desired status STOPPED.
fn stopping(cpu_units: u32, ports: &[u16]) -> (Builder, TaskDefinitionId) {
    let mut builder = Builder::new("default");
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
        let (mut builder, definition) = stopping(cpu_units, ports);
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
    let (mut builder, definition) = stopping(1500, &[]);
    builder.instance(2, "a", 2048, 4096);
    for seed in 0..16 {
        assert_eq!(place(&builder, &definition, 2, seed), "2 1");
    }
}

#[test]
fn stopping_daemon_keeps_capacity_for_its_replacement() {
    let mut builder = Builder::new("default");
    let instance = builder.instance(1, "a", 2048, 4096);
    let definition = builder.definition("job", 1500, 64, &[]);
    builder.daemon("daemon", &definition);
    let task = builder.service_task(10, "daemon", instance);
    builder.stop(task);
    assert_eq!(place(&builder, &definition, 1, 0), "RESOURCE:CPU");
}
