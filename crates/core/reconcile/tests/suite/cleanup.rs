//! Retention of stopped tasks.

use crate::world::world;
use barque_model::limits::STOPPED_TASK_RETENTION_MS;
use barque_reconcile::{Retention, plan_cleanup};

#[test]
fn stopped_tasks_are_kept_for_an_hour() {
    let mut world = world(&["a"], 3);
    world.settle().scale(1).settle();
    let early = plan_cleanup(world.builder.state(), world.builder.now(), Retention::default());
    assert!(early.is_empty());
    assert_eq!(early.wake_at, Some(world.builder.now().plus_ms(60_000)));

    world.builder.wait_ms(STOPPED_TASK_RETENTION_MS);
    let due = plan_cleanup(world.builder.state(), world.builder.now(), Retention::default());
    assert_eq!(due.report.to_string(), "purges 2");
    for command in due.commands {
        world.builder.accept(command);
    }
    assert_eq!(world.builder.state().task_counts(), (1, 0));
    let after = plan_cleanup(world.builder.state(), world.builder.now(), Retention::default());
    assert!(after.is_empty());
}

#[test]
fn lower_retention_evicts_oldest_first() {
    let mut world = world(&["a"], 5);
    world.settle().scale(4).settle().scale(1).settle();
    let check = |retention: Retention, expected: &str| {
        let plan = plan_cleanup(world.builder.state(), world.builder.now(), retention);
        assert_eq!(plan.report.to_string(), expected, "{retention:?}");
    };
    let default = Retention::default();
    check(default, "");
    check(Retention { count_max: 4, ..default }, "");
    check(Retention { count_max: 1, ..default }, "purges 3");
    world.builder.wait_ms(60_000);
    let plan = plan_cleanup(
        world.builder.state(),
        world.builder.now(),
        Retention { duration_ms: 30_000, ..default },
    );
    assert_eq!(plan.report.to_string(), "purges 4");
}
