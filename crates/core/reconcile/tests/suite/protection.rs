//! Protected tasks keep running until their protection ends.

use crate::world::{World, world};
use barque_model::{HealthStatus, TaskId, TaskStatus};
use barque_state::Command;
use barque_state::command::ProtectTasks;

const HOUR_MS: u64 = 3_600_000;

fn protect(world: &mut World, tasks: &[TaskId], duration_ms: Option<u64>) {
    let cluster = world.key.cluster.clone();
    world.builder.accept(Command::ProtectTasks(ProtectTasks { cluster, tasks: tasks.to_vec(), duration_ms }));
}

fn ids(world: &World) -> Vec<TaskId> {
    world.tasks().iter().map(|task| task.id).collect()
}

#[test]
fn scale_in_skips_protected_tasks_until_expiry() {
    let mut world = world(&["a", "b"], 4);
    world.settle();
    let protected = ids(&world)[..2].to_vec();
    protect(&mut world, &protected, Some(HOUR_MS));
    world.scale(1).settle();
    assert_eq!(ids(&world), protected);
    // Only time passes here: the plan itself schedules the next reconciliation.
    world.settle_within_ms(2 * HOUR_MS);
    assert_eq!(ids(&world).len(), 1);
}

#[test]
fn deployment_waits_for_protected_tasks() {
    let mut world = world(&["a", "b"], 2);
    world.settle();
    let protected = ids(&world)[..1].to_vec();
    protect(&mut world, &protected, Some(HOUR_MS));
    let next = world.definition("web", 256);
    world.deploy(&next).settle();
    assert!(ids(&world).contains(&protected[0]));
    assert_eq!(world.service().deployments.len(), 2);
    protect(&mut world, &protected, None);
    world.settle();
    assert!(!ids(&world).contains(&protected[0]));
    assert_eq!(world.service().deployments.len(), 1);
}

#[test]
fn replaces_unhealthy_protected_task() {
    let mut world = world(&["a", "b"], 2);
    world.settle();
    let protected = world.tasks()[0].clone();
    protect(&mut world, &[protected.id], Some(HOUR_MS));
    world.report(&protected, TaskStatus::Running, HealthStatus::Unhealthy);
    world.settle();
    assert!(!ids(&world).contains(&protected.id));
}
