//! Services stay available through bad revisions, broken instances and drains.

use crate::world::{World, daemon_world, world};
use barque_model::routing::NAME_DRAIN_MS;
use barque_model::{
    DeploymentConfigurationChange, HealthStatus, InstanceId, InstanceStatus, PlacementConstraint,
    PlacementStrategy, RolloutState, ServiceDeploymentStatus, TaskStatus,
};
use barque_state::command::{ProtectTasks, ServiceChanges, StopTasks};
use barque_state::{Command, Output};

const ZONES: &[&str] = &["a", "b", "c"];
const MINUTE_MS: u64 = 60_000;

/// Creates a service whose tasks have just started, with any fixed host ports in `ports`.
fn just_started(desired: u32, (min, max): (u32, u32), ports: &[u16]) -> World {
    let mut world = world(ZONES, 0);
    let first = world.builder.definition("web", 128, 256, ports);
    world.use_production_defaults().configure(min, max).deploy(&first).scale(desired).run_for_ms(5000);
    world
}

fn steady(desired: u32, bounds: (u32, u32), ports: &[u16]) -> World {
    let mut world = just_started(desired, bounds, ports);
    world.run_for_ms(MINUTE_MS);
    world
}

pub(crate) fn running(world: &World, family: &str) -> usize {
    world.running().iter().filter(|task| task.definition.family.as_str() == family).count()
}

fn stop_one(world: &mut World, family: &str) {
    let running = world.running();
    let task = running.iter().find(|task| task.definition.family.as_str() == family).unwrap();
    world.builder.stop(task.id);
}

fn started(world: &World) -> usize {
    world.builder.state().tasks_of_service(&world.key).count()
}

#[test]
fn new_tasks_are_not_stopped_below_lower_bound() {
    for (desired, bounds, ports, expected_min) in
        [(3, (100, 200), &[80][..], 3), (4, (50, 100), &[][..], 2), (4, (100, 150), &[][..], 4)]
    {
        for family in ["broken", "crashing"] {
            let mut world = just_started(desired, bounds, ports);
            let bad = world.builder.definition(family, 128, 256, ports);
            let before = world.running();
            world.deploy(&bad).run_for_ms(MINUTE_MS);
            let kept = world.running().iter().filter(|task| before.contains(task)).count();
            assert_eq!(kept, expected_min, "{family} at {bounds:?}: {}", world.show());
        }
    }
}

#[test]
fn new_daemons_are_not_stopped_below_lower_bound() {
    let mut world = daemon_world(ZONES);
    let bad = world.use_production_defaults().configure(50, 100).run_for_ms(5000).definition("broken", 256);
    world.deploy(&bad).run_for_ms(MINUTE_MS);
    assert!(running(&world, "web") >= 2, "{}", world.show());
}

#[test]
fn stale_plan_cannot_stop_new_tasks_below_lower_bound() {
    let mut world = just_started(4, (50, 100), &[]);
    let stop = StopTasks {
        cluster: world.key.cluster.clone(),
        tasks: world.tasks().iter().map(|task| task.id).collect(),
        stop_code: barque_model::StopCode::ServiceSchedulerInitiated,
        reason: "stale".into(),
    };
    let output = world.builder.accept(Command::StopTasks(stop));
    assert!(matches!(output, Output::Tasks { rejected, .. } if rejected.len() == 2));
}

#[test]
fn unhealthy_task_below_lower_bound_waits_for_previous_replacement() {
    let mut world = world(ZONES, 3);
    let checked = world.definition("checked", 256);
    world.deploy(&checked).settle().configure(50, 100);
    for task in world.tasks() {
        world.report(&task, TaskStatus::Running, HealthStatus::Unhealthy);
    }
    world.plan();
    world.step_agents();
    assert_eq!(world.plan().report.to_string(), "starts 1");
}

#[test]
fn working_revision_is_repaired_during_stuck_deployment() {
    for mut world in [steady(3, (100, 200), &[]), just_started(3, (100, 200), &[])] {
        let bad = world.definition("broken", 256);
        world.deploy(&bad).run_for_ms(2000);
        for task in world.running() {
            world.builder.stop(task.id);
            world.run_for_ms(2000);
        }
        assert_eq!(running(&world, "web"), 3, "{}", world.show());
    }
}

#[test]
fn working_revision_recovers_after_all_tasks_crash() {
    let mut world = steady(3, (100, 200), &[]);
    let bad = world.definition("broken", 256);
    world.enable_circuit_breaker(false).deploy(&bad).run_for_ms(MINUTE_MS);
    assert_eq!(world.service().deployments[0].rollout_state, RolloutState::Failed);
    for task in world.running() {
        world.kill(task.id);
    }
    assert_eq!(running(world.run_for_ms(1000), "web"), 3);
    assert_eq!(
        running(world.scale(5).run_for_ms(1000), "web"),
        5,
        "the working revision should also scale out"
    );
}

#[test]
fn scale_from_zero_does_not_start_old_revision() {
    let mut world = steady(3, (100, 200), &[]);
    let bad = world.scale(0).run_for_ms(1000).definition("broken", 256);
    world.scale(3).deploy(&bad).run_for_ms(MINUTE_MS);
    assert_eq!(running(&world, "web"), 0);
}

#[test]
fn unhealthy_revision_does_not_block_fix() {
    for bounds in [(100, 200), (50, 100), (100, 134)] {
        let mut world = world(ZONES, 3);
        let unhealthy = world.definition("sick", 256);
        let fix = world
            .use_production_defaults()
            .configure(bounds.0, bounds.1)
            .deploy(&unhealthy)
            .definition("checked", 256);
        world.run_for_ms(5000).deploy(&fix).run_for_ms(MINUTE_MS);
        assert_eq!((running(&world, "checked"), world.tasks().len()), (3, 3), "{bounds:?}");
    }
}

#[test]
fn working_daemon_is_repaired_during_stuck_deployment() {
    let mut world = daemon_world(ZONES);
    let bad =
        world.use_production_defaults().configure(50, 100).run_for_ms(MINUTE_MS).definition("broken", 256);
    world.deploy(&bad).run_for_ms(MINUTE_MS);
    for _ in 0..3 {
        stop_one(&mut world, "web");
        world.run_for_ms(5000);
    }
    assert!(running(&world, "web") >= 2, "{}", world.show());
}

#[test]
fn old_daemons_restart_when_replacements_fail_everywhere() {
    let mut world = daemon_world(ZONES);
    let bad = world.use_production_defaults().run_for_ms(MINUTE_MS).definition("broken", 256);
    world.deploy(&bad).run_for_ms(5000);
    let returned = world.running();
    assert_eq!(returned.len(), 2, "{}", world.show());
    assert_eq!(world.run_for_ms(10 * MINUTE_MS).running(), returned);
}

#[test]
fn draining_daemons_do_not_count_toward_lower_bound() {
    let mut world = daemon_world(&["a", "b", "c", "a", "b", "c"]);
    let bad =
        world.use_production_defaults().configure(80, 100).run_for_ms(MINUTE_MS).definition("crashing", 256);
    world.set_status(1, InstanceStatus::Draining).set_status(2, InstanceStatus::Draining);
    world.deploy(&bad).run_for_ms(5 * MINUTE_MS);
    assert_eq!((started(&world), world.tasks().len()), (6, 4), "{}", world.show());
}

#[test]
fn zones_stay_balanced_during_batched_replacement() {
    for desired in [3, 6] {
        let mut world = world(ZONES, desired);
        world.configure(100, 150).settle();
        for _ in 0..5 {
            world.update(ServiceChanges { force_new_deployment: true, ..Default::default() }).settle();
            assert_eq!(crate::guarantees::zones(&world), [desired as usize / 3; 3]);
        }
    }
}

#[test]
fn unplaceable_revision_rolls_back_without_stopping_tasks() {
    for (bounds, ports, memory_mib) in
        [((100, 200), &[][..], 99_999), ((50, 100), &[][..], 99_999), ((100, 200), &[80][..], 256)]
    {
        let mut world = steady(3, bounds, ports);
        let before = world.running();
        let next = world.builder.definition("next", 128, memory_mib, ports);
        world.enable_circuit_breaker(true).deploy(&next).run_for_ms(20_000);
        assert_eq!(world.service().deployments[0].failed_tasks, 2);
        world.run_for_ms(MINUTE_MS);
        assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::RollbackSuccessful);
        assert_eq!(world.running(), before);
    }
}

#[test]
fn unplaceable_daemon_rolls_back() {
    let mut world = daemon_world(ZONES);
    let huge = world
        .use_production_defaults()
        .enable_circuit_breaker(true)
        .run_for_ms(MINUTE_MS)
        .definition("huge", 99_999);
    world.deploy(&huge).run_for_ms(MINUTE_MS);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::RollbackSuccessful);
}

#[test]
fn waiting_for_old_task_port_is_not_failure() {
    let mut world = steady(3, (50, 200), &[80]);
    let next = world.builder.definition("next", 128, 256, &[80]);
    world.enable_circuit_breaker(true).deploy(&next).run_for_ms(3 * MINUTE_MS);
    let record = &world.service().history[0];
    assert_eq!((record.status, record.failed_tasks), (ServiceDeploymentStatus::Successful, 0));
}

#[test]
fn waiting_for_protected_task_port_is_not_failure() {
    let mut world = steady(3, (50, 200), &[80]);
    let tasks = world.tasks().iter().map(|task| task.id).collect();
    let protect =
        ProtectTasks { cluster: world.key.cluster.clone(), tasks, duration_ms: Some(5 * MINUTE_MS) };
    world.builder.accept(Command::ProtectTasks(protect));
    let next = world.builder.definition("next", 128, 256, &[80]);
    world.enable_circuit_breaker(true).deploy(&next).run_for_ms(10 * MINUTE_MS);
    assert!(world.has_event("under protection"));
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::Successful);
}

#[test]
fn failures_on_only_free_instance_count_unless_old_revision_also_fails() {
    for (family, status) in [
        ("next", ServiceDeploymentStatus::InProgress),
        ("broken", ServiceDeploymentStatus::RollbackSuccessful),
    ] {
        let mut world = steady(3, (50, 200), &[80]);
        if family == "next" {
            world.broken = world.tasks()[0].instance;
            world.kill(world.tasks()[0].id).run_for_ms(5000);
        } else {
            world.scale(2).run_for_ms(NAME_DRAIN_MS + 1000).configure(100, 200);
        }
        let next = world.builder.definition(family, 128, 256, &[80]);
        world.enable_circuit_breaker(true).deploy(&next).run_for_ms(10 * MINUTE_MS);
        assert_eq!(world.service().history[0].status, status, "{}", world.show());
    }
}

#[test]
fn broken_instance_is_avoided_and_reported() {
    let mut world = world(ZONES, 3);
    world.broken = Some(InstanceId(3));
    world.use_production_defaults().enable_circuit_breaker(true).run_for_ms(5000);
    assert_eq!(running(&world, "web"), 3, "{}", world.show());
    assert!(world.has_event(&format!("failed on (container-instance {})", InstanceId(3))));
    assert_eq!(world.run_for_ms(MINUTE_MS).service().deployments[0].rollout_state, RolloutState::Completed);
}

#[test]
fn broken_instance_does_not_delay_other_instances() {
    let mut world = world(ZONES, 3);
    world.broken = Some(InstanceId(3));
    let placement_constraints = Some(vec![PlacementConstraint::DistinctInstance]);
    world
        .use_production_defaults()
        .enable_circuit_breaker(true)
        .update(ServiceChanges { placement_constraints, ..Default::default() });
    world.run_for_ms(5 * MINUTE_MS);
    assert!(started(&world) < 15, "retries on the broken instance should back off");
    for task in world.running() {
        world.builder.stop(task.id);
    }
    assert_eq!(running(world.run_for_ms(500), "web"), 2);
    assert_eq!(world.service().deployments[0].rollout_state, RolloutState::InProgress);
}

#[test]
fn binpacked_bad_revision_trips_breaker() {
    let mut world = steady(6, (100, 200), &[]);
    let binpack = PlacementStrategy::Binpack(barque_model::placement::BinpackField::Memory);
    world.update(ServiceChanges { placement_strategy: Some(vec![binpack]), ..Default::default() });
    let bad = world.definition("broken", 256);
    world.enable_circuit_breaker(true).deploy(&bad).run_for_ms(MINUTE_MS);
    assert_eq!(world.service().history[0].status, ServiceDeploymentStatus::RollbackSuccessful);
}

#[test]
fn drain_stops_to_lower_bound_when_replacement_is_unplaceable() {
    for (min, left) in [(50, 2), (0, 2), (100, 3)] {
        for mut world in [steady(3, (min, 200), &[80]), just_started(3, (min, 200), &[80])] {
            world.set_status(1, InstanceStatus::Draining).run_for_ms(NAME_DRAIN_MS + 1000);
            assert_eq!(world.tasks().len(), left, "at {min} %: {}", world.show());
        }
    }
}

#[test]
fn drained_task_is_replaced_in_same_zone() {
    for instance in 1..=6 {
        let mut world = world(&["a", "b", "c", "a", "b", "c"], 3);
        world.settle().set_status(instance, InstanceStatus::Draining).settle();
        assert_eq!(crate::guarantees::zones(&world), [1, 1, 1]);
    }
}

#[test]
fn crash_looping_tasks_restart_with_backoff() {
    for healthy_after_s in [0, 40] {
        let mut world = world(ZONES, 3);
        let crashing = world.definition("crashing", 256);
        let deployment_configuration =
            DeploymentConfigurationChange { healthy_after_s: Some(healthy_after_s), ..Default::default() };
        world.update(ServiceChanges { deployment_configuration, ..Default::default() });
        let first_minute = started(world.deploy(&crashing).run_for_ms(MINUTE_MS));
        assert!((15..=30).contains(&first_minute), "{first_minute} tasks");
        assert!(world.has_event("fail soon after they start"), "{}", world.events(9));
        let later = started(world.run_for_ms(10 * MINUTE_MS)) - first_minute;
        assert!((27..=33).contains(&later), "{later} tasks");
    }
}

#[test]
fn stable_task_resets_backoff() {
    let mut world = world(ZONES, 1);
    for _ in 0..6 {
        while world.running().is_empty() {
            world.run_for_ms(500);
        }
        world.kill(world.running()[0].id);
    }
    world.run_for_ms(MINUTE_MS);
    world.kill(world.running()[0].id);
    assert_eq!(running(world.run_for_ms(200), "web"), 1);
}
