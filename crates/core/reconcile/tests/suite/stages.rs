//! Staged deployments that run alongside the serving revision, and the conditions that end them.

use crate::world::{World, world};
use barque_model::{
    AlarmGuard, AlarmState, DeploymentConfigurationChange, DeploymentStrategy, HookAction, HookStatus,
    LifecycleHook, LifecycleStage, RevisionCleanup, RolloutChange, ServiceDeploymentStatus, Share, Steps,
    TaskDefinitionId, Timestamp,
};
use barque_state::Command;
use barque_state::command::{AdvanceDeployment, DeploymentStep, ServiceChanges, SetAlarmState};
use expect_test::{Expect, expect};

const ZONES: &[&str] = &["a", "b", "c"];
const MINUTE_MS: u64 = 60_000;

/// Returns a steady service of three tasks configured with `rollout`, and a new revision to deploy.
fn steady_service(rollout: RolloutChange) -> (World, TaskDefinitionId) {
    let mut world = world(ZONES, 3);
    world.settle();
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    world.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() });
    let next = world.definition("web", 256);
    (world, next)
}

fn blue_green(bake_min: u32) -> RolloutChange {
    let strategy = Some(DeploymentStrategy::BlueGreen);
    RolloutChange { strategy, bake_minutes: Some(bake_min), ..RolloutChange::default() }
}

/// Plans and steps the agents, skipping over waits, until the deployment ends or reaches `stage`.
fn run_until(world: &mut World, stage: Option<LifecycleStage>) {
    for _ in 0..1000 {
        let planned = world.plan();
        let service = world.service();
        let record = &service.history[0];
        let current_stage = record.progress.as_ref().map(|progress| progress.stage);
        if !record.is_in_progress() || stage.is_some() && current_stage == stage {
            return;
        }
        if !world.step_agents() && planned.is_empty() {
            let wake_at = planned.wake_at.expect("an idle deployment should schedule a wake-up");
            world.builder.wait_ms(wake_at.since_ms(world.builder.now()));
        }
        world.builder.wait_ms(1);
    }
    panic!("the deployment did not finish: {}", world.show());
}

fn check(world: &World, expected: Expect) {
    let record = &world.service().history[0];
    let stage = record.progress.as_ref().map(|progress| progress.stage.to_string()).unwrap_or_default();
    expected.assert_eq(&format!("{}\n{} {stage}", world.show(), record.status));
}

#[test]
fn blue_green_starts_all_new_tasks_before_stopping_old() {
    let (mut world, next) = steady_service(blue_green(5));
    let before = world.tasks();
    world.deploy(&next);
    run_until(&mut world, Some(LifecycleStage::BakeTime));
    check(
        &world,
        expect![[r#"
            i1 2 running, i2 2 running, i3 2 running
            PRIMARY web:2 IN_PROGRESS, ACTIVE web:1 COMPLETED
            IN_PROGRESS BAKE_TIME"#]],
    );
    assert!(before.iter().all(|task| world.tasks().contains(task)), "the old tasks should keep running");
    assert_eq!(world.shifts, [(0, 100), (100, 100)]);
    let since = world.builder.now();
    run_until(&mut world, None);
    assert!(world.builder.now().since_ms(since) >= 5 * MINUTE_MS, "the bake time should elapse");
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED
            SUCCESSFUL CLEAN_UP"#]],
    );
}

#[test]
fn shifts_traffic_in_steps() {
    for (strategy, percent, expected) in [
        (DeploymentStrategy::Linear, 40, vec![(0, 100), (40, 100), (80, 100), (100, 100)]),
        (DeploymentStrategy::Canary, 5, vec![(0, 100), (5, 100), (100, 100)]),
    ] {
        let steps = Some(Steps { share: Share::percent(percent), bake_minutes: 2 });
        let change = RolloutChange {
            strategy: Some(strategy),
            linear: steps,
            canary: steps,
            ..RolloutChange::default()
        };
        let (mut world, next) = steady_service(change);
        world.deploy(&next);
        let since = world.builder.now();
        run_until(&mut world, None);
        assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Successful);
        assert_eq!(world.shifts, expected, "{strategy}");
        let waits = expected.len() as u64 - 2;
        assert!(
            world.builder.now().since_ms(since) >= waits * 2 * MINUTE_MS,
            "{strategy} should wait between steps"
        );
    }
}

#[test]
fn rollback_shifts_traffic_first_and_keeps_old_tasks() {
    let (mut world, next) = steady_service(blue_green(5));
    let before = world.tasks();
    world.deploy(&next);
    run_until(&mut world, Some(LifecycleStage::BakeTime));
    world.shifts.clear();
    let service = world.service();
    let deployment = service.primary().unwrap().id;
    let rollback_to = service.rollback_target(deployment);
    let step = DeploymentStep::Fail { cause: barque_model::FailureCause::Request, rollback_to };
    let key = world.key.clone();
    let stop = AdvanceDeployment { key, deployment, step, events: Vec::new() };
    world.builder.accept(Command::AdvanceDeployment(stop));
    let planned = world.plan();
    assert_eq!(planned.commands, [], "no task should stop before traffic has shifted back");
    assert_eq!(world.shifts, [(0, 0)]);
    run_until(&mut world, None);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED
            ROLLBACK_SUCCESSFUL CLEAN_UP"#]],
    );
    assert_eq!(world.tasks(), before, "the old tasks should be unchanged");
}

#[test]
fn pause_ends_on_resume_or_timeout() {
    let pause = |timeout_action| {
        let stages = vec![LifecycleStage::PostScaleUp];
        let hooks = Some(vec![LifecycleHook { stages, timeout_minutes: 30, timeout_action, function: None }]);
        RolloutChange { hooks, ..blue_green(0) }
    };
    for (action, status, final_status) in [
        (HookAction::Continue, HookStatus::TimedOut, ServiceDeploymentStatus::Successful),
        (HookAction::Rollback, HookStatus::Failed, ServiceDeploymentStatus::RollbackSuccessful),
    ] {
        let (mut world, next) = steady_service(pause(action));
        world.deploy(&next);
        run_until(&mut world, Some(LifecycleStage::PostScaleUp));
        world.settle();
        let since = world.builder.now();
        assert!(world.events(1).contains("paused at POST_SCALE_UP"), "{}", world.events(1));
        run_until(&mut world, None);
        assert!(
            world.builder.now().since_ms(since) >= 29 * MINUTE_MS,
            "the deployment should pause until the hook times out"
        );
        let record = world.service().history[0].clone();
        assert_eq!(record.status, final_status);
        assert_eq!(record.progress.unwrap().pauses[0].status, status);
    }
    let (mut world, next) = steady_service(pause(HookAction::Rollback));
    world.deploy(&next);
    run_until(&mut world, Some(LifecycleStage::PostScaleUp));
    let deployment = world.service().primary().unwrap().id;
    let step = DeploymentStep::Resume { pause: 1, is_timeout: false };
    let resume = AdvanceDeployment { key: world.key.clone(), deployment, step, events: Vec::new() };
    world.builder.accept(Command::AdvanceDeployment(resume));
    let since = world.builder.now();
    run_until(&mut world, None);
    assert!(world.builder.now().since_ms(since) < MINUTE_MS);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Successful);
}

#[test]
fn alarm_triggers_rollback_unless_already_active() {
    let alarms = AlarmGuard { enable: true, rollback: true, names: vec!["old".into(), "errors".into()] };
    let change = RolloutChange { bake_minutes: Some(10), alarms: Some(alarms), ..RolloutChange::default() };
    let (mut world, next) = steady_service(change);
    let set = |world: &mut World, name: &str, state| {
        let name = name.into();
        let state = Some(state);
        let reason = String::new();
        world.builder.accept(Command::SetAlarmState(SetAlarmState { name, state, reason, since: None }));
        world.builder.wait_ms(10);
    };
    set(&mut world, "old", AlarmState::Alarm);
    world.deploy(&next);
    run_until(&mut world, Some(LifecycleStage::BakeTime));
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 IN_PROGRESS
            IN_PROGRESS BAKE_TIME"#]],
    );
    set(&mut world, "old", AlarmState::Ok);
    set(&mut world, "old", AlarmState::Alarm);
    assert!(world.plan().is_empty(), "a pre-existing alarm should be ignored even if it fires again");
    let name = "errors".into();
    let state = Some(AlarmState::Alarm);
    let since = Some(Timestamp(1));
    let late = SetAlarmState { name, state, reason: String::new(), since };
    world.builder.accept(Command::SetAlarmState(late));
    assert!(world.plan().is_empty(), "a pre-existing alarm should be ignored even if it is reported late");
    set(&mut world, "errors", AlarmState::Ok);
    set(&mut world, "errors", AlarmState::Alarm);
    run_until(&mut world, None);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED
            ROLLBACK_SUCCESSFUL "#]],
    );
    assert_eq!(world.service().history[0].triggered_alarms, ["errors"]);
    assert!(world.events(100).contains("deployment failed: alarm detected."), "{}", world.events(100));
}

#[test]
fn rolls_back_after_one_day_when_green_never_starts() {
    let (mut world, _) = steady_service(blue_green(0));
    let before = world.tasks();
    let broken = world.definition("broken", 256);
    world.deploy(&broken);
    run_until(&mut world, None);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED
            ROLLBACK_SUCCESSFUL CLEAN_UP"#]],
    );
    assert_eq!(world.tasks(), before, "the blue tasks should be unchanged");
}

#[test]
fn superseding_deployment_starts_alongside_serving_revision() {
    let (mut world, second) = steady_service(blue_green(5));
    let before = world.tasks();
    world.deploy(&second);
    run_until(&mut world, Some(LifecycleStage::ScaleUp));
    let third = world.definition("web", 512);
    world.deploy(&third);
    assert_eq!(
        world.service().history[0].progress.as_ref().map(|progress| progress.stage),
        Some(LifecycleStage::ReconcileService)
    );
    run_until(&mut world, Some(LifecycleStage::BakeTime));
    check(
        &world,
        expect![[r#"
            i1 2 running, i2 2 running, i3 2 running
            PRIMARY web:3 IN_PROGRESS, ACTIVE web:1 COMPLETED
            IN_PROGRESS BAKE_TIME"#]],
    );
    assert!(before.iter().all(|task| world.tasks().contains(task)), "the old tasks should keep running");
}

#[test]
fn rolling_deployment_succeeds_early_with_enough_healthy_tasks() {
    let check_completion = |cleanup, expected: Expect| {
        let mut world = world(ZONES, 3);
        world.settle().configure(50, 134).enable_early_success(cleanup);
        let next = world.definition("web", 256);
        world.deploy(&next);
        run_until(&mut world, None);
        check(&world, expected);
        world.settle();
        assert_eq!(
            (world.healthy(), world.service().deployments.len()),
            (3, 1),
            "the remaining tasks should be replaced afterwards"
        );
        assert!(world.events(1).contains("steady state"), "{}", world.events(1));
    };
    check_completion(
        RevisionCleanup::Deferred,
        expect![[r#"
            i1 1 running, i2 1 starting, i3 2 running
            PRIMARY web:2 COMPLETED, ACTIVE web:1 COMPLETED
            SUCCESSFUL "#]],
    );
    check_completion(
        RevisionCleanup::Blocking,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED
            SUCCESSFUL "#]],
    );
}

#[test]
fn baking_respects_rolling_deployment_bounds() {
    let mut world = world(ZONES, 3);
    world.settle().configure(50, 134).enable_early_success(RevisionCleanup::Blocking);
    let rollout = RolloutChange { bake_minutes: Some(5), ..RolloutChange::default() };
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    world.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() });
    let next = world.definition("web", 256);
    world.deploy(&next);
    run_until(&mut world, Some(LifecycleStage::BakeTime));
    let since = world.builder.now();
    run_until(&mut world, None);
    assert!(world.builder.now().since_ms(since) >= 5 * MINUTE_MS, "the bake time should elapse");
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Successful);
}

#[test]
fn no_early_success_during_mass_loss() {
    for cleanup in [RevisionCleanup::Blocking, RevisionCleanup::Deferred] {
        let mut world = world(&["a", "b", "c", "d", "e"], 5);
        world.settle().configure(50, 200).enable_early_success(cleanup);
        let next = world.definition("web", 256);
        world.deploy(&next).plan();
        world.connect(1, false).connect(2, false).settle();
        assert!(world.service().active_deployment().is_some(), "{}", world.show());
        assert_eq!(
            world.healthy(),
            5,
            "old tasks should cover for lost tasks that are not replaced: {}",
            world.show()
        );
        world.connect(1, true).connect(2, true).settle();
        assert!(world.service().active_deployment().is_none(), "{}", world.show());
        assert_eq!((world.healthy(), world.service().deployments.len()), (5, 1), "{}", world.show());
    }
}
