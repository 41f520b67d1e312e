//! Deployments that fail: the circuit breaker, and the way back.

use crate::world::{World, world};
use barque_model::{DesiredStatus, HealthStatus, ServiceDeploymentStatus, TaskStatus};
use barque_state::command::ServiceChanges;
use expect_test::{Expect, expect};

const ZONES: &[&str] = &["a", "b", "c"];

fn check(world: &World, expected: Expect) {
    let service = world.service();
    let record = &service.history[0];
    let back = if record.rollback.is_some() { ", went back" } else { "" };
    expected.assert_eq(&format!(
        "{}\n{} after {} failures{back}",
        world.show(),
        record.status,
        record.failed_tasks
    ));
}

/// Plans and steps until the deployment under way is over.
fn until_over(world: &mut World) {
    for _ in 0..1000 {
        let planned = world.plan();
        if world.service().under_way().is_none() {
            return;
        }
        if !world.step_agents() && planned.is_empty() {
            let wake_at = planned.wake_at.expect("something is waited for");
            world.builder.wait_ms(wake_at.since_ms(world.builder.now()));
        }
        world.builder.wait_ms(1);
    }
    panic!("it never ends: {}", world.show());
}

#[test]
fn a_deployment_whose_tasks_do_not_start_goes_back_to_the_last_good_one() {
    let mut world = world(ZONES, 3);
    let broken = world.settle().definition("broken", 256);
    let before = world.tasks();
    world.guard(true).deploy(&broken);
    until_over(&mut world);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED
            ROLLBACK_SUCCESSFUL after 0 failures, went back"#]],
    );
    assert_eq!(world.tasks(), before, "the old tasks served on and stay");
    expect![[r#"
        (service web) (deployment ecs-svc/*) deployment failed: tasks failed to start.
        (service web) rolling back to deployment ecs-svc/1000000000000000006.
        (service web) (deployment ecs-svc/*) deployment completed.
        (service web) has reached a steady state."#]]
    .assert_eq(&world.events(4));
}

#[test]
fn a_task_that_ends_soon_after_its_start_counts_too() {
    let mut world = world(ZONES, 3);
    let crashing = world.settle().definition("crashing", 256);
    world.guard(true).deploy(&crashing);
    until_over(&mut world);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::RollbackSuccessful);
    assert_eq!(world.service().definition.unwrap().family.as_str(), "web");
}

#[test]
fn without_rollback_a_failed_deployment_starts_no_more_tasks() {
    let mut world = world(ZONES, 3);
    let broken = world.settle().definition("broken", 256);
    world.guard(false).deploy(&broken);
    until_over(&mut world);
    world.builder.wait_ms(3_600_000);
    assert!(world.plan().is_empty());
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY broken:1 FAILED, ACTIVE web:1 COMPLETED
            STOPPED after 3 failures"#]],
    );
    let good = world.definition("web", 256);
    world.deploy(&good);
    until_over(&mut world);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED
            SUCCESSFUL after 0 failures"#]],
    );
}

#[test]
fn a_first_deployment_has_nothing_to_go_back_to() {
    let mut world = world(ZONES, 0);
    let broken = world.definition("broken", 256);
    world.guard(true).update(ServiceChanges { desired_count: Some(2), ..Default::default() }).deploy(&broken);
    until_over(&mut world);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Stopped);
}

#[test]
fn a_deployment_that_goes_well_is_remembered_as_that() {
    let mut world = world(ZONES, 3);
    let next = world.settle().definition("web", 256);
    world.guard(true).deploy(&next);
    assert_eq!(world.service().under_way().unwrap().sources.len(), 1);
    until_over(&mut world);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED
            SUCCESSFUL after 0 failures"#]],
    );
    assert_eq!(world.service().history.len(), 2);
}

#[test]
fn failed_health_checks_count_and_a_healthy_task_lets_the_count_begin_anew() {
    let mut world = world(ZONES, 3);
    let checked = world.settle().definition("checked", 256);
    world.builder.wait_ms(60_000);
    world.guard(true).deploy(&checked).plan();
    world.step_agents();
    let fresh: Vec<_> =
        world.tasks().into_iter().filter(|task| task.definition.family.as_str() == "checked").collect();
    assert_eq!(fresh.len(), 3);
    for task in &fresh[..2] {
        world.report(task, TaskStatus::Running, HealthStatus::Unhealthy);
    }
    world.plan();
    for task in world.tasks().iter().filter(|task| task.desired_status == DesiredStatus::Stopped) {
        world.step_task(task);
    }
    let failures = |world: &World| world.service().history[0].failed_tasks;
    assert_eq!(failures(&world), 2);
    world.report(&fresh[2], TaskStatus::Running, HealthStatus::Healthy);
    assert_eq!(failures(&world), 0);
}

/// Without health checks a task proves itself by running for long enough: here for the 40 s of a guarded service.
#[test]
fn a_task_that_has_run_for_long_enough_lets_the_count_begin_anew() {
    let mut world = world(ZONES, 3);
    let next = world.settle().definition("web", 300);
    world.guard(true).deploy(&next).plan();
    while world.step_agents() {}
    let fresh: Vec<_> = world.tasks().into_iter().filter(|task| task.definition == next).collect();
    let failures = |world: &World| world.service().history[0].failed_tasks;
    world.builder.wait_ms(1000);
    world.kill(fresh[0].id);
    assert_eq!(failures(&world), 1);
    world.builder.wait_ms(10_000);
    world.kill(fresh[1].id);
    assert_eq!(failures(&world), 2, "nobody has proved itself yet");
    for _ in 0..10 {
        let due = world.plan().wake_at.map_or(1000, |at| at.since_ms(world.builder.now()));
        world.builder.wait_ms(due + 1);
    }
    assert_eq!(failures(&world), 0);
    world.kill(fresh[2].id);
    assert_eq!(failures(&world), 1);
}

#[test]
fn a_task_may_fail_its_checks_within_the_grace_period() {
    let mut world = world(ZONES, 3);
    let checked = world.definition("checked", 256);
    world.deploy(&checked).settle();
    let settings =
        barque_model::ServiceSettingsChange { health_check_grace_period_s: Some(60), ..Default::default() };
    world.update(ServiceChanges { settings, ..Default::default() });
    let sick = world.tasks()[0].clone();
    world.report(&sick, TaskStatus::Running, HealthStatus::Unhealthy);
    let planned = world.plan();
    assert!(planned.report.notes.is_empty(), "{}", planned.report);
    let ends_at = planned.wake_at.expect("it looks again when the time is over");
    world.builder.wait_ms(ends_at.since_ms(world.builder.now()));
    assert!(!world.plan().is_empty());
}
