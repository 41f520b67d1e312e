//! What no order of events may break. [`World::plan`] checks after every plan that our own action left enough healthy
//! tasks, that not too many exist, that every command was accepted, that the state is sound and that a second plan is
//! empty; here the events come at random, then the world heals and has to come to rest.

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
    Agents,
    AgentOf(u8),
    Wait(u64),
    Scale(u32),
    Deploy(&'static str),
    Configure(u32, u32),
    Guard(bool),
    Strategy(DeploymentStrategy, u32),
    Hurry(RevisionCleanup),
    Ring(bool),
    Drain(u8, bool),
    Connect(u8, bool),
    Kill(u8),
    Sicken(u8),
    StopByUser(u8),
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => Just(Step::Plan),
        4 => Just(Step::Agents),
        4 => any::<u8>().prop_map(Step::AgentOf),
        2 => (0..40_000_u64).prop_map(Step::Wait),
        2 => (0..9_u32).prop_map(Step::Scale),
        2 => prop::sample::select(&["web", "checked", "broken", "crashing", "sick", "huge"][..]).prop_map(Step::Deploy),
        1 => prop_oneof![
            Just((100, 200)), Just((50, 100)), Just((0, 100)), Just((50, 200)), Just((100, 125)), Just((0, 200)),
            Just((75, 150)),
        ]
        .prop_map(|(min, max)| Step::Configure(min, max)),
        1 => any::<bool>().prop_map(Step::Guard),
        1 => (prop::sample::select(DeploymentStrategy::ALL), 0..2_u32)
            .prop_map(|(strategy, bake)| Step::Strategy(strategy, bake)),
        1 => prop::sample::select(RevisionCleanup::ALL).prop_map(Step::Hurry),
        1 => any::<bool>().prop_map(Step::Ring),
        1 => (0..INSTANCES, any::<bool>()).prop_map(|(at, drain)| Step::Drain(at, drain)),
        2 => (0..INSTANCES, any::<bool>()).prop_map(|(at, connect)| Step::Connect(at, connect)),
        2 => any::<u8>().prop_map(Step::Kill),
        2 => any::<u8>().prop_map(Step::Sicken),
        1 => any::<u8>().prop_map(Step::StopByUser),
    ]
}

fn pick(world: &World, at: u8) -> Option<Task> {
    let tasks = world.tasks();
    tasks.get(usize::from(at) % tasks.len().max(1)).cloned()
}

pub(crate) fn take(world: &mut World, step: &Step) {
    world.builder.wait_ms(1);
    let picked = match step {
        Step::AgentOf(at) | Step::Kill(at) | Step::Sicken(at) | Step::StopByUser(at) => pick(world, *at),
        Step::Plan
        | Step::Agents
        | Step::Wait(_)
        | Step::Scale(_)
        | Step::Deploy(_)
        | Step::Configure(..)
        | Step::Guard(_)
        | Step::Strategy(..)
        | Step::Hurry(_)
        | Step::Ring(_)
        | Step::Drain(..)
        | Step::Connect(..) => None,
    };
    match (step, picked) {
        (Step::Plan, _) => drop(world.plan()),
        (Step::Agents, _) => drop(world.step_agents()),
        (Step::Wait(ms), _) => drop(world.builder.wait_ms(*ms)),
        (Step::Scale(desired), _) => drop(world.scale(*desired)),
        (Step::Deploy(family), _) => {
            let definition = world.definition(family, if *family == "huge" { 99_999 } else { 256 });
            world.deploy(&definition);
        }
        (Step::Configure(min, max), _) => drop(world.configure(*min, *max)),
        (Step::Guard(rollback), _) => drop(world.guard(*rollback)),
        (Step::Strategy(strategy, bake), _) => drop(world.choose(*strategy, *bake)),
        (Step::Hurry(cleanup), _) => drop(world.hurry(*cleanup)),
        (Step::Ring(is_on), _) => {
            let state = Some(if *is_on { AlarmState::Alarm } else { AlarmState::Ok });
            let command = SetAlarmState { name: "errors".into(), state, reason: String::new(), since: None };
            world.builder.accept(Command::SetAlarmState(command));
        }
        (Step::Drain(at, drain), _) => {
            let status = if *drain { InstanceStatus::Draining } else { InstanceStatus::Active };
            world.set_status(u128::from(*at) + 1, status);
        }
        (Step::Connect(at, connect), _) => drop(world.connect(u128::from(*at) + 1, *connect)),
        (Step::AgentOf(_), Some(task)) => drop(world.step_task(&task)),
        (Step::Kill(_), Some(task)) => drop(world.kill(task.id)),
        (Step::Sicken(_), Some(task)) if task.last_status == TaskStatus::Running => {
            world.report(&task, TaskStatus::Running, HealthStatus::Unhealthy);
        }
        (Step::StopByUser(_), Some(task)) => drop(world.builder.stop(task.id)),
        _ => {}
    }
}

/// Every instance takes tasks again but for `silent`, which stays away for good.
pub(crate) fn heal_instances(world: &mut World, silent: Option<u8>) {
    for at in 0..INSTANCES {
        world.connect(u128::from(at) + 1, Some(at) != silent);
        world.set_status(u128::from(at) + 1, InstanceStatus::Active);
    }
}

fn heal(world: &mut World, silent: Option<u8>) {
    heal_instances(world, silent);
    world.configure(100, 200);
    let good = world.definition("web", 256);
    world.deploy(&good);
}

fn is_at_rest(world: &World) {
    let service = world.service();
    assert_eq!(world.healthy(), service.desired_count, "the desired count is reached");
    assert_eq!(service.deployments.len(), 1, "former deployments are gone");
    assert_eq!(service.deployments[0].status, DeploymentStatus::Primary);
    assert_eq!(service.deployments[0].rollout_state, RolloutState::Completed, "every deployment ends");
    assert!(service.events[0].message.ends_with("has reached a steady state."));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn min_healthy_is_never_violated_by_our_own_action_and_every_deployment_ends(
        desired in 0..8_u32, steps in prop::collection::vec(step(), 0..80), silent in prop::option::of(0..INSTANCES),
        is_slow_to_trust in any::<bool>(),
    ) {
        let mut world = world(&["a", "b", "c", "a", "b"], desired);
        if is_slow_to_trust {
            world.as_installed();
        }
        for step in &steps {
            take(&mut world, step);
        }
        heal(&mut world, silent);
        world.settle_within_ms(if is_slow_to_trust { 300_000 } else { 30_000 });
        is_at_rest(&world);
        let staying = world.tasks().into_iter().filter(|task| task.desired_status == DesiredStatus::Running);
        let primary = world.service().deployments[0].id;
        let lost = silent.map(|at| barque_model::InstanceId(u128::from(at) + 1));
        for task in staying.filter(|task| task.instance != lost) {
            prop_assert_eq!(task.service.map(|(_, deployment)| deployment), Some(primary));
        }
    }

    /// Whatever the service has been through, and however its deployments come about.
    #[test]
    fn a_rollback_reaches_the_old_revision(
        desired in 1..8_u32, steps in prop::collection::vec(step(), 0..40),
        bad in prop::sample::select(&["broken", "crashing"][..]),
        strategy in prop::sample::select(DeploymentStrategy::ALL),
    ) {
        let mut world = world(&["a", "b", "c", "a", "b"], desired);
        for step in &steps {
            take(&mut world, step);
        }
        heal(&mut world, None);
        world.scale(desired).settle_within_ms(60_000);
        let old = world.service().definition.unwrap();
        let bad = world.definition(bad, 256);
        world.choose(strategy, 0).guard(true).deploy(&bad).settle_within_ms(3_600_000);
        is_at_rest(&world);
        let service = world.service();
        prop_assert_eq!(service.history[0].status, ServiceDeploymentStatus::RollbackSuccessful);
        prop_assert_eq!(service.definition.as_ref(), Some(&old));
        prop_assert!(world.tasks().iter().all(|task| task.definition == old), "{}", world.show());
    }
}
