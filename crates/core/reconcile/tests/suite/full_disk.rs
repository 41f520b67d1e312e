//! Services whose volumes fill the disk of a master.

use crate::world::{World, world};
use barque_model::task::VOLUME_FILLED_DISK_REASON;
use barque_model::{Attribute, InstanceId, StopCode, TaskReport, TaskStatus, attribute};
use barque_state::Command;
use barque_state::builder::task_report;
use barque_state::command::{RegisterInstance, ReportTasks};

/// Stops the only task as its agent would, and returns its instance's registration from before.
fn fill_disk(world: &mut World) -> RegisterInstance {
    let task = world.running().remove(0);
    let instance = task.instance.unwrap();

    let healthy = registration(world, instance);
    let mut full = healthy.clone();
    full.attributes.insert(0, Attribute { name: attribute::FULL_DISK.to_owned(), value: None });
    world.builder.accept(Command::RegisterInstance(full));

    let report = TaskReport {
        stop_code: Some(StopCode::TerminationNotice),
        reason: VOLUME_FILLED_DISK_REASON.to_owned(),
        ..task_report(task.id, TaskStatus::Stopped)
    };
    world.builder.accept(Command::ReportTasks(ReportTasks { instance, reports: vec![report] }));
    healthy
}

fn registration(world: &World, id: InstanceId) -> RegisterInstance {
    let instance = world.builder.state().instance(id).unwrap();
    RegisterInstance {
        id,
        cluster: instance.cluster.clone(),
        name: instance.name.clone(),
        registered: instance.registered,
        reserved_ports: Vec::new(),
        attributes: instance.attributes.clone(),
        devices: Vec::new(),
        agent_version: instance.agent_version.clone(),
        runtime_version: instance.runtime_version.clone(),
        verbatim: instance.verbatim.clone(),
    }
}

#[test]
fn replacement_waits_until_the_disk_has_space() {
    let mut world = world(&["a", "b", "c"], 1);
    let healthy = fill_disk(world.settle());

    world.run_for_ms(600_000);
    assert_eq!(world.running(), [], "the replacement would fill the disk of another master");
    assert!(world.has_event("--force-new-deployment"), "{}", world.events(3));

    world.builder.accept(Command::RegisterInstance(healthy));
    assert_eq!(world.settle().running().len(), 1);
}

#[test]
fn new_deployment_is_not_held() {
    let mut world = world(&["a", "b", "c"], 1);
    fill_disk(world.settle());

    let repaired = world.definition("repaired", 256);
    assert_eq!(world.deploy(&repaired).settle().running().len(), 1);
}
