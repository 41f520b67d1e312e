//! Old stopped tasks go, young ones stay.

use crate::world::world;
use barque_model::limits::STOPPED_TASK_KEPT_MS;
use barque_reconcile::{Retention, plan_cleanup};

#[test]
fn stopped_tasks_are_kept_for_an_hour() {
    let mut world = world(&["a"], 3);
    world.settle().scale(1).settle();
    let early = plan_cleanup(world.builder.state(), world.builder.now(), Retention::default());
    assert!(early.is_empty());
    assert_eq!(early.wake_at, Some(world.builder.now().plus_ms(60_000)));

    world.builder.wait_ms(STOPPED_TASK_KEPT_MS);
    let due = plan_cleanup(world.builder.state(), world.builder.now(), Retention::default());
    assert_eq!(due.report.to_string(), "forgets 2");
    for command in due.commands {
        world.builder.accept(command);
    }
    assert_eq!(world.builder.state().task_counts(), (1, 0));
    let after = plan_cleanup(world.builder.state(), world.builder.now(), Retention::default());
    assert!(after.is_empty());
}

#[test]
fn who_keeps_fewer_or_for_less_long_has_the_oldest_go_first() {
    let mut world = world(&["a"], 5);
    world.settle().scale(4).settle().scale(1).settle();
    let check = |retention: Retention, forgets: &str| {
        let plan = plan_cleanup(world.builder.state(), world.builder.now(), retention);
        assert_eq!(plan.report.to_string(), forgets, "{retention:?}");
    };
    let usual = Retention::default();
    check(usual, "");
    check(Retention { count_max: 4, ..usual }, "");
    check(Retention { count_max: 1, ..usual }, "forgets 3");
    world.builder.wait_ms(60_000);
    let plan =
        plan_cleanup(world.builder.state(), world.builder.now(), Retention { kept_ms: 30_000, ..usual });
    assert_eq!(plan.report.to_string(), "forgets 4");
}
