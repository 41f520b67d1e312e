//! Invariants that must hold for any order of events.
//!
//! After every plan, [`World::plan`] checks that enough healthy tasks remain, the maximum task count is
//! respected, every command was accepted, the state is consistent and a second plan is empty. These tests
//! apply random events, then remove all faults and expect a steady state.

use crate::world::{World, world};
use barque_model::{
    AlarmState, DeploymentStatus, DeploymentStrategy, DesiredStatus, HealthStatus, InstanceStatus,
    RevisionCleanup, RolloutState, ServiceDeploymentStatus, Task, TaskStatus,
};
use barque_state::Command;
use barque_state::command::SetAlarmState;
use proptest::prelude::*;

const INSTANCES: u8 = 5;

#[derive(Debug, Clone)]
pub(crate) enum Step {
    Plan,
    AdvanceAgents,
    AdvanceTask(u8),
    Wait(u64),
    Scale(u32),
    Deploy(&'static str),
    Configure(u32, u32),
    EnableCircuitBreaker(bool),
    Strategy(DeploymentStrategy, u32),
    EnableEarlySuccess(RevisionCleanup),
    SetAlarm(bool),
    Drain(u8, bool),
    Connect(u8, bool),
    Kill(u8),
    MarkUnhealthy(u8),
    StopByUser(u8),
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => Just(Step::Plan),
        4 => Just(Step::AdvanceAgents),
        4 => any::<u8>().prop_map(Step::AdvanceTask),
        2 => (0..40_000_u64).prop_map(Step::Wait),
        2 => (0..9_u32).prop_map(Step::Scale),
        2 => prop::sample::select(&["web", "checked", "broken", "crashing", "sick", "huge"][..]).prop_map(Step::Deploy),
        1 => prop_oneof![
            Just((100, 200)), Just((50, 100)), Just((0, 100)), Just((50, 200)), Just((100, 125)), Just((0, 200)),
            Just((75, 150)),
        ]
        .prop_map(|(min, max)| Step::Configure(min, max)),
        1 => any::<bool>().prop_map(Step::EnableCircuitBreaker),
        1 => (prop::sample::select(DeploymentStrategy::ALL), 0..2_u32)
            .prop_map(|(strategy, bake)| Step::Strategy(strategy, bake)),
        1 => prop::sample::select(RevisionCleanup::ALL).prop_map(Step::EnableEarlySuccess),
        1 => any::<bool>().prop_map(Step::SetAlarm),
        1 => (0..INSTANCES, any::<bool>()).prop_map(|(index, drain)| Step::Drain(index, drain)),
        2 => (0..INSTANCES, any::<bool>()).prop_map(|(index, connect)| Step::Connect(index, connect)),
        2 => any::<u8>().prop_map(Step::Kill),
        2 => any::<u8>().prop_map(Step::MarkUnhealthy),
        1 => any::<u8>().prop_map(Step::StopByUser),
    ]
}

fn pick(world: &World, index: u8) -> Option<Task> {
    let tasks = world.tasks();
    tasks.get(usize::from(index) % tasks.len().max(1)).cloned()
}

pub(crate) fn apply_step(world: &mut World, step: &Step) {
    world.builder.wait_ms(1);
    let picked = match step {
        Step::AdvanceTask(index)
        | Step::Kill(index)
        | Step::MarkUnhealthy(index)
        | Step::StopByUser(index) => pick(world, *index),
        Step::Plan
        | Step::AdvanceAgents
        | Step::Wait(_)
        | Step::Scale(_)
        | Step::Deploy(_)
        | Step::Configure(..)
        | Step::EnableCircuitBreaker(_)
        | Step::Strategy(..)
        | Step::EnableEarlySuccess(_)
        | Step::SetAlarm(_)
        | Step::Drain(..)
        | Step::Connect(..) => None,
    };
    match (step, picked) {
        (Step::Plan, _) => drop(world.plan()),
        (Step::AdvanceAgents, _) => drop(world.step_agents()),
        (Step::Wait(ms), _) => drop(world.builder.wait_ms(*ms)),
        (Step::Scale(desired), _) => drop(world.scale(*desired)),
        (Step::Deploy(family), _) => {
            let definition = world.definition(family, if *family == "huge" { 99_999 } else { 256 });
            world.deploy(&definition);
        }
        (Step::Configure(min, max), _) => drop(world.configure(*min, *max)),
        (Step::EnableCircuitBreaker(rollback), _) => drop(world.enable_circuit_breaker(*rollback)),
        (Step::Strategy(strategy, bake), _) => drop(world.set_strategy(*strategy, *bake)),
        (Step::EnableEarlySuccess(cleanup), _) => drop(world.enable_early_success(*cleanup)),
        (Step::SetAlarm(is_on), _) => {
            let state = Some(if *is_on { AlarmState::Alarm } else { AlarmState::Ok });
            let command = SetAlarmState { name: "errors".into(), state, reason: String::new(), since: None };
            world.builder.accept(Command::SetAlarmState(command));
        }
        (Step::Drain(index, drain), _) => {
            let status = if *drain { InstanceStatus::Draining } else { InstanceStatus::Active };
            world.set_status(u128::from(*index) + 1, status);
        }
        (Step::Connect(index, connect), _) => drop(world.connect(u128::from(*index) + 1, *connect)),
        (Step::AdvanceTask(_), Some(task)) => drop(world.step_task(&task)),
        (Step::Kill(_), Some(task)) => drop(world.kill(task.id)),
        (Step::MarkUnhealthy(_), Some(task)) if task.last_status == TaskStatus::Running => {
            world.report(&task, TaskStatus::Running, HealthStatus::Unhealthy);
        }
        (Step::StopByUser(_), Some(task)) => drop(world.builder.stop(task.id)),
        _ => {}
    }
}

/// Reconnects and activates every instance except `silent`, which stays disconnected.
pub(crate) fn restore_instances(world: &mut World, silent: Option<u8>) {
    for index in 0..INSTANCES {
        world.connect(u128::from(index) + 1, Some(index) != silent);
        world.set_status(u128::from(index) + 1, InstanceStatus::Active);
    }
}

fn restore(world: &mut World, silent: Option<u8>) {
    restore_instances(world, silent);
    world.configure(100, 200);
    let good = world.definition("web", 256);
    world.deploy(&good);
}

fn assert_steady_state(world: &World) {
    let service = world.service();
    assert_eq!(world.healthy(), service.desired_count, "the desired count should be reached");
    assert_eq!(service.deployments.len(), 1, "previous deployments should be removed");
    assert_eq!(service.deployments[0].status, DeploymentStatus::Primary);
    assert_eq!(
        service.deployments[0].rollout_state,
        RolloutState::Completed,
        "the deployment should complete"
    );
    assert!(service.events[0].message.ends_with("has reached a steady state."));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn min_healthy_holds_and_deployments_complete(
        desired in 0..8_u32, steps in prop::collection::vec(step(), 0..80), silent in prop::option::of(0..INSTANCES),
        uses_production_defaults in any::<bool>(),
    ) {
        let mut world = world(&["a", "b", "c", "a", "b"], desired);
        if uses_production_defaults {
            world.use_production_defaults();
        }
        for step in &steps {
            apply_step(&mut world, step);
        }
        restore(&mut world, silent);
        world.settle_within_ms(if uses_production_defaults { 300_000 } else { 30_000 });
        assert_steady_state(&world);
        let remaining = world.tasks().into_iter().filter(|task| task.desired_status == DesiredStatus::Running);
        let primary = world.service().deployments[0].id;
        let lost = silent.map(|index| barque_model::InstanceId(u128::from(index) + 1));
        for task in remaining.filter(|task| task.instance != lost) {
            prop_assert_eq!(task.service.map(|(_, deployment)| deployment), Some(primary));
        }
    }

    /// Holds for any service history and deployment strategy.
    #[test]
    fn rollback_restores_previous_revision(
        desired in 1..8_u32, steps in prop::collection::vec(step(), 0..40),
        bad in prop::sample::select(&["broken", "crashing"][..]),
        strategy in prop::sample::select(DeploymentStrategy::ALL),
    ) {
        let mut world = world(&["a", "b", "c", "a", "b"], desired);
        for step in &steps {
            apply_step(&mut world, step);
        }
        restore(&mut world, None);
        world.scale(desired).settle_within_ms(60_000);
        let old = world.service().definition.unwrap();
        let bad = world.definition(bad, 256);
        world.set_strategy(strategy, 0).enable_circuit_breaker(true).deploy(&bad).settle_within_ms(3_600_000);
        assert_steady_state(&world);
        let service = world.service();
        prop_assert_eq!(service.history[0].status, ServiceDeploymentStatus::RollbackSuccessful);
        prop_assert_eq!(service.definition.as_ref(), Some(&old));
        prop_assert!(world.tasks().iter().all(|task| task.definition == old), "{}", world.show());
    }
}
