//! Black-box scenarios for services in small clusters.

use crate::world::{World, world};
use barque_model::{
    DesiredStatus, HealthStatus, InstanceId, InstanceStatus, PlacementConstraint, ServiceStatus, TaskStatus,
};
use barque_reconcile::{Note, plan};
use barque_state::Command;
use barque_state::command::{DeleteService, DeregisterInstance, ServiceChanges};
use expect_test::{Expect, expect};

const ZONES: &[&str] = &["a", "b", "c"];

fn check(world: &World, expected: Expect) {
    expected.assert_eq(&world.show());
}

#[test]
fn new_service_spreads_over_zones_and_reaches_steady_state() {
    let mut world = world(ZONES, 6);
    let first = world.plan();
    assert_eq!(first.report.notes, [Note::Starting(6)]);
    check(
        &world,
        expect![[r#"
        i1 2 starting, i2 2 starting, i3 2 starting
        PRIMARY web:1 IN_PROGRESS"#]],
    );
    world.settle();
    check(
        &world,
        expect![[r#"
        i1 2 running, i2 2 running, i3 2 running
        PRIMARY web:1 COMPLETED"#]],
    );
    expect![[r#"
        (service web) has started 6 tasks: (task *) (task *) (task *) (task *) (task *) (task *).
        (service web) (deployment ecs-svc/*) deployment completed.
        (service web) has reached a steady state."#]]
    .assert_eq(&world.events(9));
}

#[test]
fn replaces_killed_task_immediately() {
    let mut world = world(ZONES, 3);
    world.settle();
    let victim = world.tasks()[0].id;
    world.kill(victim);
    assert_eq!(world.plan().report.notes, [Note::Starting(1)]);
    world.settle();
    check(
        &world,
        expect![[r#"
        i1 1 running, i2 1 running, i3 1 running
        PRIMARY web:1 COMPLETED"#]],
    );
    expect![[r#"
        (service web) has reached a steady state.
        (service web) has started 1 tasks: (task *).
        (service web) has reached a steady state."#]]
    .assert_eq(&world.events(3));
}

#[test]
fn scale_in_keeps_zones_balanced() {
    let mut world = world(ZONES, 7);
    world.settle().scale(4).settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 2 running, i3 1 running
            PRIMARY web:1 COMPLETED"#]],
    );
    world.scale(0).settle();
    check(
        &world,
        expect![[r#"

        PRIMARY web:1 COMPLETED"#]],
    );
}

#[test]
fn rolling_deployment_starts_before_stopping() {
    let mut world = world(ZONES, 3);
    let next = world.settle().definition("web", 256);
    world.deploy(&next).plan();
    check(
        &world,
        expect![[r#"
        i1 1 running, i1 1 starting, i2 1 running, i2 1 starting, i3 1 running, i3 1 starting
        PRIMARY web:2 IN_PROGRESS, ACTIVE web:1 COMPLETED"#]],
    );
    world.settle();
    check(
        &world,
        expect![[r#"
        i1 1 running, i2 1 running, i3 1 running
        PRIMARY web:2 COMPLETED"#]],
    );
    expect![[r#"
        (service web) has reached a steady state.
        (service web) has started 3 tasks: (task *) (task *) (task *).
        (service web) has stopped 3 running tasks: (task *) (task *) (task *).
        (service web) (deployment ecs-svc/*) deployment completed.
        (service web) has reached a steady state."#]]
    .assert_eq(&world.events(5));
}

#[test]
fn deployment_stops_before_starting_at_maximum_percent() {
    let mut world = world(ZONES, 4);
    let next = world.settle().configure(50, 100).definition("web", 256);
    assert_eq!(world.deploy(&next).plan().report.notes, [Note::Stopping(2)]);
    world.settle();
    check(
        &world,
        expect![[r#"
        i1 2 running, i2 1 running, i3 1 running
        PRIMARY web:2 COMPLETED"#]],
    );
}

#[test]
fn stops_old_tasks_for_capacity_within_minimum_healthy() {
    // Each instance holds one task of this size, and the service has one on each.
    let mut world = world(ZONES, 3);
    let large = world.definition("web", 8000);
    world.deploy(&large).settle();
    world.configure(50, 200);
    let larger = world.definition("web", 8001);
    let planned = world.deploy(&larger).plan();
    expect!["failed to place 3: 3 instances: 3 memory; stops 1"].assert_eq(&planned.report.to_string());
    world.settle_within_ms(60_000);
    check(
        &world,
        expect![[r#"
        i1 1 running, i2 1 running, i3 1 running
        PRIMARY web:3 COMPLETED"#]],
    );
}

#[test]
fn static_port_deployment_proceeds_one_instance_at_a_time() {
    let mut world = world(ZONES, 0);
    let first = world.builder.definition("web", 128, 256, &[80]);
    world.deploy(&first).scale(3).settle();
    let second = world.builder.definition("web", 128, 256, &[80]);
    // The port is taken on every host and all three tasks must stay healthy, so nothing can move.
    world.deploy(&second).settle();
    check(
        &world,
        expect![[r#"
        i1 1 running, i2 1 running, i3 1 running
        PRIMARY web:3 IN_PROGRESS, ACTIVE web:2 COMPLETED"#]],
    );
    expect!["failed to place 3: 3 instances: 3 port 80/tcp taken; stops 1"]
        .assert_eq(&world.configure(60, 200).plan().report.to_string());
    world.settle_within_ms(60_000);
    check(
        &world,
        expect![[r#"
        i1 1 running, i2 1 running, i3 1 running
        PRIMARY web:3 COMPLETED"#]],
    );
}

#[test]
fn enforces_and_reports_placement_constraints() {
    let mut world = world(ZONES, 0);
    let not_in_a = PlacementConstraint::MemberOf("attribute:ecs.availability-zone != a".into());
    world.update(ServiceChanges {
        desired_count: Some(3),
        placement_constraints: Some(vec![PlacementConstraint::DistinctInstance, not_in_a]),
        ..ServiceChanges::default()
    });
    let planned = world.plan();
    expect!["starts 2; failed to place 1: 3 instances: 2 distinctInstance, 1 memberOf"]
        .assert_eq(&planned.report.to_string());
    world.settle();
    check(
        &world,
        expect![[r#"
        i2 1 running, i3 1 running
        PRIMARY web:1 IN_PROGRESS"#]],
    );
    expect![[r#"(service web) was unable to place a task because no container instance met all of its requirements. The closest matching (container-instance *) encountered error "MemberOf placement constraint unsatisfied.". In detail: not a member of: attribute:ecs.availability-zone != a (3 instances: 2 distinctInstance, 1 memberOf). To run the task, change the constraint, or add the attribute to an agent's `attributes`."#]].assert_eq(&world.events(1));
}

#[test]
fn stops_nothing_when_new_definition_fits_nowhere() {
    let mut world = world(ZONES, 3);
    world.settle().configure(0, 200);
    let huge = world.definition("web", 9000);
    world.deploy(&huge).settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 IN_PROGRESS, ACTIVE web:1 COMPLETED"#]],
    );
}

#[test]
fn reports_blocking_deployment_bounds_once() {
    let mut world = world(ZONES, 1);
    let next = world.settle().configure(50, 150).definition("web", 256);
    let planned = world.deploy(&next).plan();
    assert_eq!(planned.report.notes, [Note::Blocked]);
    world.settle();
    expect!["(service web) was unable to stop or start tasks during a deployment because of the service deployment configuration. Update the minimumHealthyPercent or maximumPercent value and try again."].assert_eq(&world.events(1));
}

#[test]
fn backs_off_exponentially_when_tasks_fail_to_start() {
    let mut world = world(ZONES, 2);
    let broken = world.settle().definition("broken", 256);
    world.deploy(&broken);
    let mut starts = Vec::new();
    let mut from = world.builder.now();
    while starts.len() < 14 {
        let planned = world.plan();
        if planned.report.notes.iter().any(|note| matches!(note, Note::Starting(_))) {
            starts.push((world.builder.now().since_ms(from) + 500) / 1000);
            from = world.builder.now();
        }
        if !world.step_agents() && planned.is_empty() {
            let wake_at = planned.wake_at.expect("a throttled service should schedule a wake-up");
            world.builder.wait_ms(wake_at.since_ms(world.builder.now()));
        }
        world.builder.wait_ms(1);
    }
    assert_eq!(starts, [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900, 900]);
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running
            PRIMARY broken:1 IN_PROGRESS, ACTIVE web:1 COMPLETED"#]],
    );
    let fixed = world.definition("web", 256);
    world.deploy(&fixed).settle();
    check(
        &world,
        expect![[r#"
            i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED"#]],
    );
}

#[test]
fn waits_for_capacity_and_reports_missing_resource() {
    let mut world = world(&["a"], 2);
    let large = world.settle().definition("web", 5000);
    world.deploy(&large).settle();
    expect![[r#"
        (service web) was unable to place a task because no container instance met all of its requirements. The closest matching (container-instance *) has insufficient memory available. In detail: memory: 2680 free of 5000 required (1 instance: 1 memory). To run the task, join a host with more memory, or raise an agent's `memory_mib`.
        (service web) has stopped 1 running tasks: (task *)."#]].assert_eq(&world.events(2));
    let planned = world.plan();
    expect!["failed to place 1: 1 instance: 1 memory"].assert_eq(&planned.report.to_string());
    assert_eq!(planned.wake_at, Some(world.builder.now().plus_ms(5000)));
    world.builder.instance(2, "b", 4096, 8192);
    world.settle_within_ms(60_000);
    check(
        &world,
        expect![[r#"
        i1 1 running, i2 1 running
        PRIMARY web:2 COMPLETED"#]],
    );
}

#[test]
fn draining_moves_running_tasks_and_stops_pending_tasks() {
    let mut world = world(ZONES, 3);
    world.settle().set_status(1, InstanceStatus::Draining);
    assert_eq!(world.plan().report.notes, [Note::Starting(1)]);
    world.settle();
    check(
        &world,
        expect![[r#"
            i2 2 running, i3 1 running
            PRIMARY web:1 COMPLETED"#]],
    );

    world.set_status(1, InstanceStatus::Active).scale(6).plan();
    world.set_status(1, InstanceStatus::Draining);
    expect!["stops 2; starts 2"].assert_eq(&world.plan().report.to_string());
    world.settle();
    check(
        &world,
        expect![[r#"
        i2 3 running, i3 3 running
        PRIMARY web:1 COMPLETED"#]],
    );
}

#[test]
fn standalone_tasks_stay_on_draining_instance() {
    let mut world = world(ZONES, 0);
    let job = world.definition("web", 64);
    let id = world.builder.task(99, &job, InstanceId(1));
    world.set_status(1, InstanceStatus::Draining).settle();
    let task = world.builder.state().task(id).unwrap();
    assert_eq!((task.desired_status, task.is_stopped()), (DesiredStatus::Running, false));
}

#[test]
fn replaces_lost_tasks_and_stops_surplus_on_reconnect() {
    let mut world = world(ZONES, 6);
    world.settle().connect(1, false).settle();
    check(
        &world,
        expect![[r#"
        i1 (lost) 2 running, i2 3 running, i3 3 running
        PRIMARY web:1 COMPLETED"#]],
    );
    assert_eq!(barque_reconcile::task_counts(world.builder.state(), &world.key, None).running, 6);
    world.connect(1, true).settle();
    check(
        &world,
        expect![[r#"
        i1 2 running, i2 2 running, i3 2 running
        PRIMARY web:1 COMPLETED"#]],
    );
}

#[test]
fn stops_lost_task_when_maximum_percent_blocks_replacement() {
    let mut world = world(ZONES, 3);
    world.settle().configure(0, 100).connect(1, false);
    expect!["stops 1; starts 1"].assert_eq(&world.plan().report.to_string());
    world.settle();
    check(
        &world,
        expect![[r#"
            i1 (lost) 1 stopping, i2 2 running, i3 1 running
            PRIMARY web:1 COMPLETED"#]],
    );
}

#[test]
fn single_task_service_survives_successive_instance_losses() {
    let mut world = world(&["a", "b", "c", "d", "e", "f", "g", "h"], 1);
    world.settle();
    for _ in 0..3 {
        let host = world.tasks().last().unwrap().instance.unwrap();
        world.builder.wait_ms(60_000);
        world.connect(host.0, false).settle();
    }
    check(
        &world,
        expect![[r#"
            i2 (lost) 1 running, i3 (lost) 1 stopping, i7 1 running, i8 (lost) 1 stopping
            PRIMARY web:1 COMPLETED"#]],
    );
}

#[test]
fn deployment_completes_despite_lost_instance() {
    let mut world = world(ZONES, 3);
    let next = world.settle().definition("web", 256);
    world.connect(1, false).settle().deploy(&next).settle();
    check(
        &world,
        expect![[r#"
            i1 (lost) 1 stopping, i2 2 running, i3 1 running
            PRIMARY web:2 COMPLETED"#]],
    );
    world.connect(1, true).settle();
    check(
        &world,
        expect![[r#"
            i2 2 running, i3 1 running
            PRIMARY web:2 COMPLETED"#]],
    );
}

#[test]
fn replaces_nothing_during_mass_loss() {
    let mut world = world(ZONES, 6);
    world.settle().connect(1, false).connect(2, false);
    let planned = world.plan();
    assert!(planned.report.has_alarm());
    expect!["ALARM: 2 of 3 instances disconnected, 4 tasks are not replaced"]
        .assert_eq(&planned.report.to_string());
    expect!["(service web) is not replacing lost tasks: 2 of 3 container instances went silent at once. Bring their agents back, or deregister them with force."].assert_eq(&world.events(1));
    world.settle();
    check(
        &world,
        expect![[r#"
        i1 (lost) 2 running, i2 (lost) 2 running, i3 2 running
        PRIMARY web:1 COMPLETED"#]],
    );
    // Scale-out and the replacement of other tasks continue.
    let alive = world.tasks().iter().find(|task| task.instance == Some(InstanceId(3))).unwrap().id;
    world.scale(8).kill(alive).settle();
    check(
        &world,
        expect![[r#"
        i1 (lost) 2 running, i2 (lost) 2 running, i3 4 running
        PRIMARY web:1 COMPLETED"#]],
    );
    // An operator deregisters the lost instances.
    let cluster = world.key.cluster.clone();
    for instance in [InstanceId(1), InstanceId(2)] {
        let cluster = cluster.clone();
        world.builder.accept(Command::DeregisterInstance(DeregisterInstance {
            cluster,
            instance,
            force: true,
        }));
    }
    world.settle();
    check(
        &world,
        expect![[r#"
        i3 8 running
        PRIMARY web:1 COMPLETED"#]],
    );
}

#[test]
fn losing_one_of_two_or_three_instances_is_not_mass_loss() {
    for zones in [&["a", "b"][..], &["a", "b", "c"][..]] {
        let mut world = world(zones, 4);
        world.settle().connect(1, false);
        assert!(!world.plan().report.has_alarm());
        world.settle();
        assert_eq!(world.healthy(), 4);
    }
}

#[test]
fn only_the_loss_of_one_of_several_zones_is_not_mass_loss() {
    // Each letter is the zone of an instance. The instances with capitals are lost.
    let is_held = |letters: &str| {
        let names: Vec<String> = letters.chars().map(|letter| letter.to_lowercase().collect()).collect();
        let mut world = world(&names.iter().map(String::as_str).collect::<Vec<_>>(), 6);
        world.settle();

        for (instance, letter) in (1..).zip(letters.chars()) {
            world.connect(instance, letter.is_lowercase());
        }
        world.plan().report.has_alarm()
    };

    for letters in ["AAbc", "AAAAbc", "AAb", "AAAabc", "AAAAAAAABbbbbccccc"] {
        assert!(!is_held(letters), "{letters}");
    }
    for letters in ["AABc", "AAa", "AA", "AaBbCc"] {
        assert!(is_held(letters), "{letters}");
    }
}

#[test]
fn mass_loss_holds_replacements_for_five_minutes() {
    let mut world = world(ZONES, 6);
    world.settle().connect(1, false).connect(2, false);

    assert_eq!(world.run_for_ms(290_000).healthy(), 2);
    assert_eq!(world.run_for_ms(20_000).healthy(), 6);
}

#[test]
fn losses_far_apart_are_not_mass_loss() {
    let mut world = world(ZONES, 3);
    world.settle().connect(1, false).settle();
    world.builder.wait_ms(31_000);
    world.connect(2, false).settle();
    assert_eq!(world.healthy(), 3);
    check(
        &world,
        expect![[r#"
            i1 (lost) 1 running, i2 (lost) 2 running, i3 3 running
            PRIMARY web:1 COMPLETED"#]],
    );
}

#[test]
fn replaces_unhealthy_task_before_stopping_it() {
    let mut world = world(ZONES, 3);
    let checked = world.definition("checked", 256);
    world.deploy(&checked).settle();
    let unhealthy = world.tasks()[0].clone();
    world.report(&unhealthy, TaskStatus::Running, HealthStatus::Unhealthy);
    assert_eq!(world.plan().report.notes, [Note::Starting(1)]);
    world.settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY checked:1 COMPLETED"#]],
    );
    let reason = world.builder.state().task(unhealthy.id).unwrap().stopped_reason.clone();
    assert_eq!(reason, "Task failed container health checks");
}

#[test]
fn replaces_unhealthy_tasks_one_at_a_time_at_maximum_percent() {
    let mut world = world(ZONES, 3);
    let checked = world.definition("checked", 256);
    world.deploy(&checked).settle().configure(50, 100);
    for task in world.tasks() {
        world.report(&task, TaskStatus::Running, HealthStatus::Unhealthy);
    }
    assert_eq!(world.plan().report.notes, [Note::Stopping(1)]);
    world.settle();
    assert_eq!(world.healthy(), 3);
}

#[test]
fn deleted_service_stops_tasks_and_becomes_inactive() {
    let mut world = world(ZONES, 3);
    world.settle().connect(1, false);
    let key = world.key.clone();
    world.builder.accept(Command::DeleteService(DeleteService { key, force: true }));
    assert_eq!(world.plan().report.notes, [Note::Stopping(3)]);
    world.settle();
    // The disconnected instance does not block the deletion.
    assert_eq!(world.service().status, ServiceStatus::Inactive);
    assert!(plan(world.builder.state(), &world.key, world.builder.now(), 0).is_empty());
}

#[test]
fn service_waits_when_constraint_cannot_be_parsed() {
    let mut world = world(ZONES, 1);
    let constraint = PlacementConstraint::MemberOf("attribute:".into());
    world.update(ServiceChanges { placement_constraints: Some(vec![constraint]), ..Default::default() });
    assert_eq!(world.plan().report.notes, [Note::Unreadable]);
}
