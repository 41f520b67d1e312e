//! Guarantees that hold for every kind of service and deployment. [`World::plan`] checks the lower bound
//! after every plan in every test.

use crate::availability::running;
use crate::properties::{Step, apply_step, step};
use crate::world::{World, daemon_world, world};
use barque_model::placement::BinpackField;
use barque_model::{
    DeploymentStrategy, InstanceId, InstanceStatus, PlacementStrategy, RolloutState, ServiceDeploymentStatus,
};
use barque_state::command::ServiceChanges;
use proptest::prelude::*;
use proptest::sample::select;

const ZONES: &[&str] = &["a", "b", "c", "a", "b", "c"];
const MINUTE_MS: u64 = 60_000;
/// Bounds that let a service of three or more tasks deploy.
const BOUNDS: &[(u32, u32)] = &[(100, 200), (100, 150), (50, 100), (50, 150), (50, 200), (0, 100), (0, 200)];

/// Fragments of the service events that explain a lack of progress.
const EXPLANATIONS: &[&str] =
    &["unable to", "is waiting for", "not replacing lost tasks", "deployment failed", "prefers other"];

/// Counts the running tasks in zones a, b and c.
pub(crate) fn zones(world: &World) -> [usize; 3] {
    let state = world.builder.state();
    let running = world.running();
    ["a", "b", "c"]
        .map(|zone| running.iter().filter(|task| state.instance_of(task).unwrap().zone() == zone).count())
}

/// Creates a service in a steady state. It is a DAEMON service if `desired` is `None`.
fn steady(desired: Option<u32>, (min, max): (u32, u32), strategy: DeploymentStrategy) -> World {
    let mut world = desired.map_or_else(|| daemon_world(ZONES), |desired| world(ZONES, desired));
    let (min, max) = if desired.is_some() { (min, max) } else { (min.min(80), 100) };
    world.use_production_defaults().configure(min, max).set_strategy(strategy, 0).run_for_ms(MINUTE_MS);
    world
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn working_revision_is_repaired_and_drained_until_replaced(
        desired in prop::option::weighted(0.8, 3..8_u32), bounds in select(BOUNDS),
        strategy in select(DeploymentStrategy::ALL), bad in select(&["broken", "crashing", "sick", "huge"][..]),
        victims in prop::collection::vec(any::<prop::sample::Index>(), 1..8), drained in 1..=6_u128,
    ) {
        let mut world = steady(desired, bounds, strategy);
        let next = world.definition(bad, if bad == "huge" { 99_999 } else { 256 });
        world.deploy(&next).run_for_ms(15_000);
        let killed = victims.len();
        for victim in victims {
            let mut tasks = world.running();
            tasks.retain(|task| task.definition != next);
            if !tasks.is_empty() {
                world.kill(victim.get(&tasks).id);
            }
            world.run_for_ms(15_000);
        }
        world.set_status(drained, InstanceStatus::Draining).run_for_ms(3 * MINUTE_MS);
        let service = world.service();
        if let Some(desired) = desired {
            let old = world.builder.state().tasks().filter(|task| task.definition != next).count();
            prop_assert!(old <= 2 * desired as usize + killed, "{old} old tasks: they are being stopped and restarted in a loop");
        }
        let keeps_all = bad == "huge" || desired.is_some() && (bounds.1 == 200 || strategy != DeploymentStrategy::Rolling);
        let floor = service.deployment_configuration.healthy_min(service.desired_count);
        let expected_min = if keeps_all { service.desired_count } else { floor };
        prop_assert!(running(&world, "web") >= expected_min as usize, "{}", world.show());
        prop_assert!(world.tasks().iter().all(|task| task.instance != Some(InstanceId(drained))), "{}", world.show());
    }

    #[test]
    fn one_broken_instance_does_not_fail_good_deployment(
        desired in prop::option::weighted(0.8, 3..13_u32), bounds in select(BOUNDS),
        strategy in select(DeploymentStrategy::ALL), broken in 1..=6_u128, packs in any::<bool>(),
    ) {
        let mut world = steady(desired, bounds, strategy);
        if packs && desired.is_some() {
            let placement_strategy = Some(vec![PlacementStrategy::Binpack(BinpackField::Memory)]);
            world.update(ServiceChanges { placement_strategy, ..ServiceChanges::default() });
        }
        world.broken = Some(InstanceId(broken));
        let next = world.definition("next", 256);
        world.enable_circuit_breaker(true).deploy(&next).run_for_ms(10 * MINUTE_MS);
        let status = world.service().history[0].status;
        if let Some(desired) = desired {
            prop_assert_eq!(status, ServiceDeploymentStatus::Successful, "{}", world.show());
            prop_assert_eq!(running(&world, "next"), desired as usize);
        } else {
            prop_assert_eq!(status, ServiceDeploymentStatus::InProgress, "{}", world.show());
            prop_assert!(world.running().len() >= 5, "{}", world.show());
        }
    }

    #[test]
    fn deployment_preserves_zone_balance(
        desired in 3..10_u32, bounds in select(BOUNDS), strategy in select(DeploymentStrategy::ALL),
        agents in prop::collection::vec(any::<u8>(), 0..40),
    ) {
        let mut world = steady(Some(desired), bounds, strategy);
        world.update(ServiceChanges { force_new_deployment: true, ..ServiceChanges::default() });
        for agent in agents {
            world.plan();
            apply_step(&mut world, &Step::AdvanceTask(agent));
            world.builder.wait_ms(15_000);
        }
        world.run_for_ms(10 * MINUTE_MS);
        prop_assert_eq!(world.service().deployments[0].rollout_state, RolloutState::Completed);
        let zones = zones(&world);
        prop_assert!(zones.iter().max().unwrap() - zones.iter().min().unwrap() <= 1, "{zones:?}");
    }

    #[test]
    fn stalled_service_emits_explanatory_event(
        is_daemon in prop::bool::weighted(0.2), steps in prop::collection::vec(step(), 0..30),
        last in select(&["web", "broken", "crashing", "sick", "hanging", "huge"][..]),
    ) {
        let mut world = steady((!is_daemon).then_some(3), (100, 200), DeploymentStrategy::Rolling);
        for step in steps.iter().filter(|step| !is_daemon || !matches!(step, Step::Scale(_) | Step::Configure(..))) {
            apply_step(&mut world, step);
        }
        let next = world.definition(last, if last == "huge" { 99_999 } else { 256 });
        let began_at = world.deploy(&next).builder.now();
        world.run_for_ms(12 * MINUTE_MS);
        let service = world.service();
        let is_done = service.deployments.len() == 1 && world.healthy() >= service.desired_count;
        // An explanation is not repeated within five minutes.
        let mut events = service.events.iter().filter(|event| began_at.since_ms(event.at) < 5 * MINUTE_MS);
        let is_explained = events.any(|event| EXPLANATIONS.iter().any(|text| event.message.contains(text)));
        prop_assert!(is_done || is_explained, "{}\n{}", world.show(), world.events(9));
    }
}
