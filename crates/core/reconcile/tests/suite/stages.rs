//! Deployments that come about in stages beside the revision that serves, and what ends them.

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

/// A service of three tasks, steady, whose next deployments come about so.
fn steady(rollout: RolloutChange) -> (World, TaskDefinitionId) {
    let mut world = world(ZONES, 3);
    world.settle();
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    world.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() });
    let next = world.definition("web", 256);
    (world, next)
}

fn blue_green(bake_min: u32) -> RolloutChange {
    let strategy = Some(DeploymentStrategy::BlueGreen);
    RolloutChange { strategy, bake_min: Some(bake_min), ..RolloutChange::default() }
}

/// Plans and steps, with all waits over at once, until the deployment is over or at `stage`.
fn go_until(world: &mut World, stage: Option<LifecycleStage>) {
    for _ in 0..1000 {
        let planned = world.plan();
        let service = world.service();
        let record = &service.history[0];
        let at = record.progress.as_ref().map(|progress| progress.stage);
        if !record.is_under_way() || stage.is_some() && at == stage {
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

fn check(world: &World, expected: Expect) {
    let record = &world.service().history[0];
    let stage = record.progress.as_ref().map(|progress| progress.stage.to_string()).unwrap_or_default();
    expected.assert_eq(&format!("{}\n{} {stage}", world.show(), record.status));
}

#[test]
fn all_new_tasks_run_before_any_old_one_stops() {
    let (mut world, next) = steady(blue_green(5));
    let before = world.tasks();
    world.deploy(&next);
    go_until(&mut world, Some(LifecycleStage::BakeTime));
    check(
        &world,
        expect![[r#"
            i1 2 running, i2 2 running, i3 2 running
            PRIMARY web:2 IN_PROGRESS, ACTIVE web:1 COMPLETED
            IN_PROGRESS BAKE_TIME"#]],
    );
    assert!(before.iter().all(|task| world.tasks().contains(task)), "the old tasks serve on");
    assert_eq!(world.shifts, [(0, 100), (100, 100)]);
    let since = world.builder.now();
    go_until(&mut world, None);
    assert!(world.builder.now().since_ms(since) >= 5 * MINUTE_MS, "it bakes");
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED
            SUCCESSFUL CLEAN_UP"#]],
    );
}

#[test]
fn traffic_goes_over_in_steps() {
    for (strategy, percent, expected) in [
        (DeploymentStrategy::Linear, 40, vec![(0, 100), (40, 100), (80, 100), (100, 100)]),
        (DeploymentStrategy::Canary, 5, vec![(0, 100), (5, 100), (100, 100)]),
    ] {
        let steps = Some(Steps { share: Share::percent(percent), bake_min: 2 });
        let change = RolloutChange {
            strategy: Some(strategy),
            linear: steps,
            canary: steps,
            ..RolloutChange::default()
        };
        let (mut world, next) = steady(change);
        world.deploy(&next);
        let since = world.builder.now();
        go_until(&mut world, None);
        assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Successful);
        assert_eq!(world.shifts, expected, "{strategy}");
        let waits = expected.len() as u64 - 2;
        assert!(
            world.builder.now().since_ms(since) >= waits * 2 * MINUTE_MS,
            "{strategy} waits between steps"
        );
    }
}

#[test]
fn whoever_goes_back_finds_the_old_tasks_and_the_traffic_first() {
    let (mut world, next) = steady(blue_green(5));
    let before = world.tasks();
    world.deploy(&next);
    go_until(&mut world, Some(LifecycleStage::BakeTime));
    world.shifts.clear();
    let service = world.service();
    let deployment = service.primary().unwrap().id;
    let rollback_to = service.way_back(deployment);
    let step = DeploymentStep::Fail { cause: barque_model::FailureCause::Request, rollback_to };
    let key = world.key.clone();
    let stop = AdvanceDeployment { key, deployment, step, events: Vec::new() };
    world.builder.accept(Command::AdvanceDeployment(stop));
    let planned = world.plan();
    assert_eq!(planned.commands, [], "no task stops before the traffic is back");
    assert_eq!(world.shifts, [(0, 0)]);
    go_until(&mut world, None);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED
            ROLLBACK_SUCCESSFUL CLEAN_UP"#]],
    );
    assert_eq!(world.tasks(), before, "they were never touched");
}

#[test]
fn a_pause_ends_when_somebody_says_so_or_its_time_is_over() {
    let pause = |timeout_action| {
        let stages = vec![LifecycleStage::PostScaleUp];
        let hooks = Some(vec![LifecycleHook { stages, timeout_min: 30, timeout_action }]);
        RolloutChange { hooks, ..blue_green(0) }
    };
    for (action, status, becomes) in [
        (HookAction::Continue, HookStatus::TimedOut, ServiceDeploymentStatus::Successful),
        (HookAction::Rollback, HookStatus::Failed, ServiceDeploymentStatus::RollbackSuccessful),
    ] {
        let (mut world, next) = steady(pause(action));
        world.deploy(&next);
        go_until(&mut world, Some(LifecycleStage::PostScaleUp));
        world.settle();
        let since = world.builder.now();
        assert!(world.events(1).contains("paused at POST_SCALE_UP"), "{}", world.events(1));
        go_until(&mut world, None);
        assert!(world.builder.now().since_ms(since) >= 29 * MINUTE_MS, "it waits for somebody");
        let record = world.service().history[0].clone();
        assert_eq!(record.status, becomes);
        assert_eq!(record.progress.unwrap().pauses[0].status, status);
    }
    let (mut world, next) = steady(pause(HookAction::Rollback));
    world.deploy(&next);
    go_until(&mut world, Some(LifecycleStage::PostScaleUp));
    let deployment = world.service().primary().unwrap().id;
    let step = DeploymentStep::Resume { pause: 1, is_timeout: false };
    let resume = AdvanceDeployment { key: world.key.clone(), deployment, step, events: Vec::new() };
    world.builder.accept(Command::AdvanceDeployment(resume));
    let since = world.builder.now();
    go_until(&mut world, None);
    assert!(world.builder.now().since_ms(since) < MINUTE_MS);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Successful);
}

#[test]
fn an_alarm_takes_a_deployment_back_but_not_if_it_was_on_before() {
    let alarms = AlarmGuard { enable: true, rollback: true, names: vec!["old".into(), "errors".into()] };
    let change = RolloutChange { bake_min: Some(10), alarms: Some(alarms), ..RolloutChange::default() };
    let (mut world, next) = steady(change);
    let set = |world: &mut World, name: &str, state| {
        let (name, state, reason) = (name.into(), Some(state), String::new());
        world.builder.accept(Command::SetAlarmState(SetAlarmState { name, state, reason, since: None }));
        world.builder.wait_ms(10);
    };
    set(&mut world, "old", AlarmState::Alarm);
    world.deploy(&next);
    go_until(&mut world, Some(LifecycleStage::BakeTime));
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 IN_PROGRESS
            IN_PROGRESS BAKE_TIME"#]],
    );
    set(&mut world, "old", AlarmState::Ok);
    set(&mut world, "old", AlarmState::Alarm);
    assert!(world.plan().is_empty(), "not even if it comes again");
    let (name, state, since) = ("errors".into(), Some(AlarmState::Alarm), Some(Timestamp(1)));
    let late = SetAlarmState { name, state, reason: String::new(), since };
    world.builder.accept(Command::SetAlarmState(late));
    assert!(world.plan().is_empty(), "nor if nobody said so before");
    set(&mut world, "errors", AlarmState::Ok);
    set(&mut world, "errors", AlarmState::Alarm);
    go_until(&mut world, None);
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
fn a_green_that_never_comes_up_is_given_up_after_a_day() {
    let (mut world, _) = steady(blue_green(0));
    let before = world.tasks();
    let broken = world.definition("broken", 256);
    world.deploy(&broken);
    go_until(&mut world, None);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED
            ROLLBACK_SUCCESSFUL CLEAN_UP"#]],
    );
    assert_eq!(world.tasks(), before, "blue never noticed");
}

#[test]
fn a_deployment_that_comes_in_between_begins_beside_what_serves() {
    let (mut world, second) = steady(blue_green(5));
    let before = world.tasks();
    world.deploy(&second);
    go_until(&mut world, Some(LifecycleStage::ScaleUp));
    let third = world.definition("web", 512);
    world.deploy(&third);
    assert_eq!(
        world.service().history[0].progress.as_ref().map(|progress| progress.stage),
        Some(LifecycleStage::ReconcileService)
    );
    go_until(&mut world, Some(LifecycleStage::BakeTime));
    check(
        &world,
        expect![[r#"
            i1 2 running, i2 2 running, i3 2 running
            PRIMARY web:3 IN_PROGRESS, ACTIVE web:1 COMPLETED
            IN_PROGRESS BAKE_TIME"#]],
    );
    assert!(before.iter().all(|task| world.tasks().contains(task)), "the old tasks serve on");
}

#[test]
fn a_rolling_deployment_is_successful_once_enough_of_its_tasks_are_healthy() {
    let ends = |cleanup, expected: Expect| {
        let mut world = world(ZONES, 3);
        world.settle().configure(50, 134).hurry(cleanup);
        let next = world.definition("web", 256);
        world.deploy(&next);
        go_until(&mut world, None);
        check(&world, expected);
        world.settle();
        assert_eq!((world.healthy(), world.service().deployments.len()), (3, 1), "the rest follows");
        assert!(world.events(1).contains("steady state"), "{}", world.events(1));
    };
    ends(
        RevisionCleanup::Deferred,
        expect![[r#"
            i1 1 running, i2 1 starting, i3 2 running
            PRIMARY web:2 COMPLETED, ACTIVE web:1 COMPLETED
            SUCCESSFUL "#]],
    );
    ends(
        RevisionCleanup::Blocking,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED
            SUCCESSFUL "#]],
    );
}

#[test]
fn what_bakes_keeps_the_bounds_of_a_rolling_deployment() {
    let mut world = world(ZONES, 3);
    world.settle().configure(50, 134).hurry(RevisionCleanup::Blocking);
    let rollout = RolloutChange { bake_min: Some(5), ..RolloutChange::default() };
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    world.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() });
    let next = world.definition("web", 256);
    world.deploy(&next);
    go_until(&mut world, Some(LifecycleStage::BakeTime));
    let since = world.builder.now();
    go_until(&mut world, None);
    assert!(world.builder.now().since_ms(since) >= 5 * MINUTE_MS, "it bakes");
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Successful);
}

#[test]
fn nothing_succeeds_early_while_much_of_the_cluster_is_silent() {
    for cleanup in [RevisionCleanup::Blocking, RevisionCleanup::Deferred] {
        let mut world = world(&["a", "b", "c", "d", "e"], 5);
        world.settle().configure(50, 200).hurry(cleanup);
        let next = world.definition("web", 256);
        world.deploy(&next).plan();
        world.connect(1, false).connect(2, false).settle();
        assert!(world.service().under_way().is_some(), "{}", world.show());
        assert_eq!(world.healthy(), 5, "old ones serve for those that are held: {}", world.show());
        world.connect(1, true).connect(2, true).settle();
        assert!(world.service().under_way().is_none(), "{}", world.show());
        assert_eq!((world.healthy(), world.service().deployments.len()), (5, 1), "{}", world.show());
    }
}
