//! What becomes of tasks whose agents are silent, as their service wants it.

use crate::world::{World, world};
use barque_model::on_disconnect::ON_DISCONNECT_TAG;
use barque_model::{Tag, Tagged, TaskStatus};
use barque_reconcile::capacity::silent_for_good;
use barque_reconcile::{Note, tally};
use barque_state::Command;
use barque_state::command::ChangeTags;
use expect_test::expect;

/// Four tasks on four machines; then the first goes silent.
fn after_a_silence(policy: &str) -> World {
    let mut world = world(&["a", "b", "c", "a"], 4);
    let tag = Tag { key: ON_DISCONNECT_TAG.into(), value: policy.into() };
    let resource = Tagged::Service(world.key.clone());
    let command = ChangeTags { resource, set: vec![tag], removed: Vec::new() };
    world.builder.accept(Command::ChangeTags(command));
    world.settle().connect(1, false);
    world
}

fn places(world: &World) -> String {
    world.show().lines().next().unwrap_or_default().to_owned()
}

#[test]
fn a_service_that_keeps_its_tasks_stays_as_it_is() {
    let mut world = after_a_silence("keep");
    assert!(world.plan().is_empty());
    world.settle_within_ms(3_600_000);
    expect!["i1 (lost) 1 running, i2 1 running, i3 1 running, i4 1 running"].assert_eq(&places(&world));
    let shown = tally(world.builder.state(), &world.key, None);
    assert_eq!(shown.running, 4, "and says so");
}

#[test]
fn a_patient_service_replaces_what_does_not_come_back_in_time() {
    let mut world = after_a_silence("replace:60");
    let until = world.builder.now().plus_ms(60_000);
    assert_eq!(world.plan().report.notes, [Note::Waiting { tasks: 1, until }]);
    world.builder.wait_ms(59_000);
    assert!(world.plan().is_empty());
    world.settle_within_ms(2000);
    expect!["i1 (lost) 1 running, i2 1 running, i3 1 running, i4 2 running"].assert_eq(&places(&world));
    // All are well when it is back; the machine with two gives one up.
    world.connect(1, true).settle();
    expect!["i1 1 running, i2 1 running, i3 1 running, i4 1 running"].assert_eq(&places(&world));
}

#[test]
fn what_comes_back_in_time_was_never_missed() {
    let mut world = after_a_silence("replace:60");
    world.plan();
    world.builder.wait_ms(30_000);
    world.connect(1, true).settle_within_ms(120_000);
    expect!["i1 1 running, i2 1 running, i3 1 running, i4 1 running"].assert_eq(&places(&world));
    assert_eq!(world.builder.state().tasks().count(), 4, "nothing was started");
}

#[test]
fn a_fenced_task_has_no_successor_before_its_agent_has_certainly_stopped_it() {
    let mut world = after_a_silence("fence:20");
    world.plan();
    assert!(world.has_event("is waiting for disconnected container instances"));
    // 20 s of silence, 30 s to stop, and a margin.
    world.builder.wait_ms(64_000);
    assert!(world.plan().is_empty(), "{}", places(&world));
    world.settle_within_ms(2000);
    expect!["i1 (lost) 1 running, i2 2 running, i3 1 running, i4 1 running"].assert_eq(&places(&world));
    let fenced = world.tasks().into_iter().find(|task| task.fence_after_s.is_some()).unwrap();
    assert_eq!(fenced.fence_after_s, Some(20));
    // The agent comes back and says what it has done.
    world.connect(1, true);
    let first = world.tasks().into_iter().find(|task| task.instance.is_some_and(|id| id.0 == 1)).unwrap();
    world.builder.report(first.id, TaskStatus::Stopped);
    world.settle();
    expect!["i2 2 running, i3 1 running, i4 1 running"].assert_eq(&places(&world));
}

#[test]
fn an_instance_that_is_silent_for_too_long_is_deregistered() {
    const HOUR_MS: u64 = 3_600_000;
    let due = |world: &World| silent_for_good(world.builder.state(), world.builder.now(), HOUR_MS);
    let mut world = after_a_silence("keep");
    world.builder.wait_ms(HOUR_MS - 1);
    assert_eq!(due(&world), []);
    world.builder.wait_ms(1);
    for command in due(&world) {
        world.builder.accept(Command::DeregisterInstance(command));
    }
    world.settle();
    expect!["i2 1 running, i3 2 running, i4 1 running"].assert_eq(&places(&world));

    // So many at once are more likely behind a broken cable than gone.
    for instance in 2..=4 {
        world.connect(instance, false);
    }
    world.builder.wait_ms(2 * HOUR_MS);
    assert_eq!(due(&world), []);
}
