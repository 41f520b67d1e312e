//! The deployment circuit breaker and rollback.

use crate::world::{World, world};
use barque_model::{DesiredStatus, HealthStatus, ServiceDeploymentStatus, TaskStatus};
use barque_state::command::ServiceChanges;
use expect_test::{Expect, expect};

const ZONES: &[&str] = &["a", "b", "c"];

fn check(world: &World, expected: Expect) {
    let service = world.service();
    let record = &service.history[0];
    let rollback_suffix = if record.rollback.is_some() { ", went back" } else { "" };
    expected.assert_eq(&format!(
        "{}\n{} after {} failures{rollback_suffix}",
        world.show(),
        record.status,
        record.failed_tasks
    ));
}

/// Plans and steps the agents until the current deployment finishes.
fn run_to_completion(world: &mut World) {
    for _ in 0..1000 {
        let planned = world.plan();
        if world.service().active_deployment().is_none() {
            return;
        }
        if !world.step_agents() && planned.is_empty() {
            let wake_at = planned.wake_at.expect("an idle plan should schedule a wakeup");
            world.builder.wait_ms(wake_at.since_ms(world.builder.now()));
        }
        world.builder.wait_ms(1);
    }
    panic!("the deployment did not finish: {}", world.show());
}

#[test]
fn rolls_back_when_tasks_fail_to_start() {
    let mut world = world(ZONES, 3);
    let broken = world.settle().definition("broken", 256);
    let before = world.tasks();
    world.enable_circuit_breaker(true).deploy(&broken);
    run_to_completion(&mut world);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED
            ROLLBACK_SUCCESSFUL after 0 failures, went back"#]],
    );
    assert_eq!(world.tasks(), before, "the old tasks should keep running");
    expect![[r#"
        (service web) (deployment ecs-svc/*) deployment failed: tasks failed to start.
        (service web) rolling back to deployment ecs-svc/1000000000000000006.
        (service web) (deployment ecs-svc/*) deployment completed.
        (service web) has reached a steady state."#]]
    .assert_eq(&world.events(4));
}

#[test]
fn early_exit_counts_as_failure() {
    let mut world = world(ZONES, 3);
    let crashing = world.settle().definition("crashing", 256);
    world.enable_circuit_breaker(true).deploy(&crashing);
    run_to_completion(&mut world);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::RollbackSuccessful);
    assert_eq!(world.service().definition.unwrap().family.as_str(), "web");
}

#[test]
fn failed_deployment_without_rollback_starts_no_tasks() {
    let mut world = world(ZONES, 3);
    let broken = world.settle().definition("broken", 256);
    world.enable_circuit_breaker(false).deploy(&broken);
    run_to_completion(&mut world);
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
    run_to_completion(&mut world);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED
            SUCCESSFUL after 0 failures"#]],
    );
}

#[test]
fn first_deployment_has_no_rollback_target() {
    let mut world = world(ZONES, 0);
    let broken = world.definition("broken", 256);
    world
        .enable_circuit_breaker(true)
        .update(ServiceChanges { desired_count: Some(2), ..Default::default() })
        .deploy(&broken);
    run_to_completion(&mut world);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Stopped);
}

#[test]
fn successful_deployment_is_recorded() {
    let mut world = world(ZONES, 3);
    let next = world.settle().definition("web", 256);
    world.enable_circuit_breaker(true).deploy(&next);
    assert_eq!(world.service().active_deployment().unwrap().sources.len(), 1);
    run_to_completion(&mut world);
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
fn failed_health_checks_count_and_healthy_task_resets_count() {
    let mut world = world(ZONES, 3);
    let checked = world.settle().definition("checked", 256);
    world.builder.wait_ms(60_000);
    world.enable_circuit_breaker(true).deploy(&checked).plan();
    world.step_agents();
    let new_tasks: Vec<_> =
        world.tasks().into_iter().filter(|task| task.definition.family.as_str() == "checked").collect();
    assert_eq!(new_tasks.len(), 3);
    for task in &new_tasks[..2] {
        world.report(task, TaskStatus::Running, HealthStatus::Unhealthy);
    }
    world.plan();
    for task in world.tasks().iter().filter(|task| task.desired_status == DesiredStatus::Stopped) {
        world.step_task(task);
    }
    let failures = |world: &World| world.service().history[0].failed_tasks;
    assert_eq!(failures(&world), 2);
    world.report(&new_tasks[2], TaskStatus::Running, HealthStatus::Healthy);
    assert_eq!(failures(&world), 0);
}

/// Without a health check, a task counts as healthy after running long enough: 40 s for a service with a
/// circuit breaker.
#[test]
fn stable_task_resets_failure_count() {
    let mut world = world(ZONES, 3);
    let next = world.settle().definition("web", 300);
    world.enable_circuit_breaker(true).deploy(&next).plan();
    while world.step_agents() {}
    let new_tasks: Vec<_> = world.tasks().into_iter().filter(|task| task.definition == next).collect();
    let failures = |world: &World| world.service().history[0].failed_tasks;
    world.builder.wait_ms(1000);
    world.kill(new_tasks[0].id);
    assert_eq!(failures(&world), 1);
    world.builder.wait_ms(10_000);
    world.kill(new_tasks[1].id);
    assert_eq!(failures(&world), 2, "no task should count as healthy yet");
    for _ in 0..10 {
        let due = world.plan().wake_at.map_or(1000, |at| at.since_ms(world.builder.now()));
        world.builder.wait_ms(due + 1);
    }
    assert_eq!(failures(&world), 0);
    world.kill(new_tasks[2].id);
    assert_eq!(failures(&world), 1);
}

#[test]
fn failed_checks_are_ignored_during_grace_period() {
    let mut world = world(ZONES, 3);
    let checked = world.definition("checked", 256);
    world.deploy(&checked).settle();
    let settings =
        barque_model::ServiceSettingsChange { health_check_grace_period_s: Some(60), ..Default::default() };
    world.update(ServiceChanges { settings, ..Default::default() });
    let unhealthy = world.tasks()[0].clone();
    world.report(&unhealthy, TaskStatus::Running, HealthStatus::Unhealthy);
    let planned = world.plan();
    assert!(planned.report.notes.is_empty(), "{}", planned.report);
    let ends_at = planned.wake_at.expect("the plan should wake at the end of the grace period");
    world.builder.wait_ms(ends_at.since_ms(world.builder.now()));
    assert!(!world.plan().is_empty());
}
