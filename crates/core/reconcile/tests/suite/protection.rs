//! Protected tasks stay until their protection ends.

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
fn scaling_in_leaves_protected_tasks_alone_until_their_time_is_over() {
    let mut world = world(&["a", "b"], 4);
    world.settle();
    let chosen = ids(&world)[..2].to_vec();
    protect(&mut world, &chosen, Some(HOUR_MS));
    world.scale(1).settle();
    assert_eq!(ids(&world), chosen);
    // Nothing but time passes: the plan itself says when to look again.
    world.settle_within_ms(2 * HOUR_MS);
    assert_eq!(ids(&world).len(), 1);
}

#[test]
fn a_deployment_waits_for_protected_tasks() {
    let mut world = world(&["a", "b"], 2);
    world.settle();
    let chosen = ids(&world)[..1].to_vec();
    protect(&mut world, &chosen, Some(HOUR_MS));
    let next = world.definition("web", 256);
    world.deploy(&next).settle();
    assert!(ids(&world).contains(&chosen[0]));
    assert_eq!(world.service().deployments.len(), 2);
    protect(&mut world, &chosen, None);
    world.settle();
    assert!(!ids(&world).contains(&chosen[0]));
    assert_eq!(world.service().deployments.len(), 1);
}

#[test]
fn a_protected_task_that_is_unhealthy_is_replaced() {
    let mut world = world(&["a", "b"], 2);
    world.settle();
    let chosen = world.tasks()[0].clone();
    protect(&mut world, &[chosen.id], Some(HOUR_MS));
    world.report(&chosen, TaskStatus::Running, HealthStatus::Unhealthy);
    world.settle();
    assert!(!ids(&world).contains(&chosen.id));
}
