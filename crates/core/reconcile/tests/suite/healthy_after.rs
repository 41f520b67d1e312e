//! Tasks without a health check count as healthy after running long enough.

use crate::world::{World, world};
use barque_model::healthy_after::HEALTHY_AFTER_TAG;
use barque_model::{DeploymentConfigurationChange, Tag, TaggedResource, TaskStatus};
use barque_state::Command;
use barque_state::command::{ChangeTags, ServiceChanges};

/// Creates a service with three running tasks and the same 40 s wait as ECS.
fn world_with_ecs_default() -> World {
    let mut world = world(&["a", "b", "c"], 3);
    let deployment_configuration =
        DeploymentConfigurationChange { healthy_after_s: Some(40), ..Default::default() };
    world.update(ServiceChanges { deployment_configuration, ..Default::default() });
    world.settle_within_ms(60_000);
    world
}

fn running(world: &World, family: &str) -> usize {
    let runs = |task: &&barque_model::Task| {
        task.last_status == TaskStatus::Running && task.definition.family.as_str() == family
    };
    world.tasks().iter().filter(runs).count()
}

#[test]
fn crashing_revision_stops_no_old_tasks() {
    let mut world = world_with_ecs_default();
    let crashing = world.definition("crashing", 256);
    world.deploy(&crashing);
    for _ in 0..200 {
        world.plan();
        world.step_agents();
        world.builder.wait_ms(1000);
        assert_eq!(running(&world, "web"), 3, "{}", world.show());
    }
}

#[test]
fn old_tasks_stop_once_new_tasks_are_stable() {
    let mut world = world_with_ecs_default();
    let next = world.definition("next", 256);
    world.deploy(&next).settle_within_ms(39_000);
    assert_eq!((running(&world, "web"), running(&world, "next")), (3, 3));
    world.settle_within_ms(41_000);
    assert_eq!((running(&world, "web"), running(&world, "next")), (0, 3));
}

#[test]
fn tag_overrides_healthy_after() {
    let mut world = world_with_ecs_default();
    let tag = Tag { key: HEALTHY_AFTER_TAG.into(), value: "0".into() };
    let change =
        ChangeTags { resource: TaggedResource::Service(world.key.clone()), set: vec![tag], removed: vec![] };
    world.builder.accept(Command::ChangeTags(change));
    let next = world.definition("next", 256);
    world.deploy(&next).settle_within_ms(1000);
    assert_eq!((running(&world, "web"), running(&world, "next")), (0, 3));
}
