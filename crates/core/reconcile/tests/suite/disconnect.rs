//! Service policies for tasks on disconnected instances.

use crate::world::{World, world};
use barque_model::on_disconnect::ON_DISCONNECT_TAG;
use barque_model::{Tag, TaggedResource, TaskStatus};
use barque_reconcile::capacity::instances_to_deregister;
use barque_reconcile::{Note, task_counts};
use barque_state::Command;
use barque_state::command::ChangeTags;
use expect_test::expect;

/// Runs four tasks on four instances, then disconnects the first instance.
fn after_disconnect(policy: &str) -> World {
    let mut world = world(&["a", "b", "c", "a"], 4);
    let tag = Tag { key: ON_DISCONNECT_TAG.into(), value: policy.into() };
    let resource = TaggedResource::Service(world.key.clone());
    let command = ChangeTags { resource, set: vec![tag], removed: Vec::new() };
    world.builder.accept(Command::ChangeTags(command));
    world.settle().connect(1, false);
    world
}

fn placements(world: &World) -> String {
    world.show().lines().next().unwrap_or_default().to_owned()
}

#[test]
fn keep_policy_does_not_replace_tasks() {
    let mut world = after_disconnect("keep");
    assert!(world.plan().is_empty());
    world.settle_within_ms(3_600_000);
    expect!["i1 (lost) 1 running, i2 1 running, i3 1 running, i4 1 running"].assert_eq(&placements(&world));
    let counts = task_counts(world.builder.state(), &world.key, None);
    assert_eq!(counts.running, 4, "the kept task should count as running");
}

#[test]
fn replace_policy_replaces_after_timeout() {
    let mut world = after_disconnect("replace:60");
    let until = world.builder.now().plus_ms(60_000);
    assert_eq!(world.plan().report.notes, [Note::Waiting { tasks: 1, until }]);
    world.builder.wait_ms(59_000);
    assert!(world.plan().is_empty());
    world.settle_within_ms(2000);
    expect!["i1 (lost) 1 running, i2 1 running, i3 1 running, i4 2 running"].assert_eq(&placements(&world));
    // After the reconnect all tasks are healthy, so the instance with two tasks stops one.
    world.connect(1, true).settle();
    expect!["i1 1 running, i2 1 running, i3 1 running, i4 1 running"].assert_eq(&placements(&world));
}

#[test]
fn reconnect_before_timeout_starts_no_replacement() {
    let mut world = after_disconnect("replace:60");
    world.plan();
    world.builder.wait_ms(30_000);
    world.connect(1, true).settle_within_ms(120_000);
    expect!["i1 1 running, i2 1 running, i3 1 running, i4 1 running"].assert_eq(&placements(&world));
    assert_eq!(world.builder.state().tasks().count(), 4, "no process was started");
}

#[test]
fn fence_policy_delays_replacement_until_task_must_have_stopped() {
    let mut world = after_disconnect("fence:20");
    world.plan();
    assert!(world.has_event("is waiting for disconnected container instances"));
    // 20 s until fencing, 30 s to stop, plus a margin.
    world.builder.wait_ms(64_000);
    assert!(world.plan().is_empty(), "{}", placements(&world));
    world.settle_within_ms(2000);
    expect!["i1 (lost) 1 running, i2 2 running, i3 1 running, i4 1 running"].assert_eq(&placements(&world));
    let fenced = world.tasks().into_iter().find(|task| task.fence_after_s.is_some()).unwrap();
    assert_eq!(fenced.fence_after_s, Some(20));
    // The agent reconnects and reports that it stopped the task.
    world.connect(1, true);
    let first = world.tasks().into_iter().find(|task| task.instance.is_some_and(|id| id.0 == 1)).unwrap();
    world.builder.report(first.id, TaskStatus::Stopped);
    world.settle();
    expect!["i2 2 running, i3 1 running, i4 1 running"].assert_eq(&placements(&world));
}

#[test]
fn long_disconnected_instance_is_deregistered() {
    const HOUR_MS: u64 = 3_600_000;
    let due = |world: &World| instances_to_deregister(world.builder.state(), world.builder.now(), HOUR_MS);
    let mut world = after_disconnect("keep");
    world.builder.wait_ms(HOUR_MS - 1);
    assert_eq!(due(&world), []);
    world.builder.wait_ms(1);
    for command in due(&world) {
        world.builder.accept(Command::DeregisterInstance(command));
    }
    world.settle();
    expect!["i2 1 running, i3 2 running, i4 1 running"].assert_eq(&placements(&world));

    // This many simultaneous disconnects suggest a network partition, so none is deregistered.
    for instance in 2..=4 {
        world.connect(instance, false);
    }
    world.builder.wait_ms(2 * HOUR_MS);
    assert_eq!(due(&world), []);
}
