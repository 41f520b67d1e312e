//! Tasks without a health check prove themselves by running for long enough.

use crate::world::{World, world};
use barque_model::healthy_after::HEALTHY_AFTER_TAG;
use barque_model::{DeploymentConfigurationChange, Tag, Tagged, TaskStatus};
use barque_state::Command;
use barque_state::command::{ChangeTags, ServiceChanges};

/// Three tasks that run, of a service that waits as ECS does.
fn as_in_ecs() -> World {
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
fn a_revision_whose_tasks_crash_soon_takes_nothing_down() {
    let mut world = as_in_ecs();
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
fn old_tasks_go_when_the_new_ones_have_run_for_long_enough() {
    let mut world = as_in_ecs();
    let next = world.definition("next", 256);
    world.deploy(&next).settle_within_ms(39_000);
    assert_eq!((running(&world, "web"), running(&world, "next")), (3, 3));
    world.settle_within_ms(41_000);
    assert_eq!((running(&world, "web"), running(&world, "next")), (0, 3));
}

#[test]
fn a_tag_says_how_long_that_is() {
    let mut world = as_in_ecs();
    let tag = Tag { key: HEALTHY_AFTER_TAG.into(), value: "0".into() };
    let change = ChangeTags { resource: Tagged::Service(world.key.clone()), set: vec![tag], removed: vec![] };
    world.builder.accept(Command::ChangeTags(change));
    let next = world.definition("next", 256);
    world.deploy(&next).settle_within_ms(1000);
    assert_eq!((running(&world, "web"), running(&world, "next")), (0, 3));
}
