//! DAEMON services, which run one task on each eligible instance.

use crate::properties::{Step, apply_step, restore_instances, step};
use crate::world::{World, daemon_world, world};
use barque_model::{
    DesiredStatus, HealthStatus, InstanceId, InstanceStatus, PlacementConstraint, RolloutState, TaskStatus,
};
use barque_reconcile::{Note, view};
use barque_state::command::ServiceChanges;
use expect_test::{Expect, expect};
use proptest::prelude::*;

const ZONES: &[&str] = &["a", "b", "c"];

fn check(world: &World, expected: Expect) {
    let service = world.service();
    expected.assert_eq(&format!("{} of {}", world.show(), service.desired_count));
}

#[test]
fn runs_one_task_per_instance_including_new_instances() {
    let mut world = daemon_world(ZONES);
    world.settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED of 3"#]],
    );
    world.builder.instance(4, "a", 4096, 8192);
    assert_eq!(world.plan().report.notes, [Note::Starting(1)]);
    world.settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running, i4 1 running
            PRIMARY web:1 COMPLETED of 4"#]],
    );
    expect![[r#"
        (service daemon) has reached a steady state.
        (service daemon) has started 1 tasks: (task *).
        (service daemon) has reached a steady state."#]]
    .assert_eq(&world.events(3));
}

#[test]
fn runs_only_on_instances_matching_constraints() {
    let mut world = daemon_world(ZONES);
    world.settle();
    let not_in_a = PlacementConstraint::MemberOf("attribute:ecs.availability-zone != a".into());
    world.update(ServiceChanges { placement_constraints: Some(vec![not_in_a]), ..Default::default() });
    world.settle();
    check(
        &world,
        expect![[r#"
            i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED of 2"#]],
    );
}

#[test]
fn stops_before_replacement_within_lower_bound() {
    let mut world = daemon_world(ZONES);
    let next = world.settle().definition("web", 256);
    world.configure(50, 100).deploy(&next);
    assert_eq!(world.plan().report.notes, [Note::Stopping(1)]);
    world.settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 COMPLETED of 3"#]],
    );
}

#[test]
fn keeps_daemon_when_replacement_does_not_fit() {
    let mut world = daemon_world(ZONES);
    let huge = world.settle().definition("web", 9000);
    world.deploy(&huge).settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:2 IN_PROGRESS, ACTIVE web:1 COMPLETED of 3"#]],
    );
}

#[test]
fn daemon_stops_last_on_draining_instance() {
    let mut world = daemon_world(ZONES);
    let job = world.settle().definition("job", 64);
    let task = world.builder.task(99, &job, InstanceId(1));
    world.builder.report(task, TaskStatus::Running);
    world.set_status(1, InstanceStatus::Draining).settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED of 2"#]],
    );
    let ended = world.builder.apply(barque_state::Command::ReportTasks(barque_state::command::ReportTasks {
        instance: InstanceId(1),
        reports: vec![barque_state::builder::task_report(task, TaskStatus::Stopped)],
    }));
    let woken = barque_reconcile::Watchlist::default().affected(&ended.events, world.builder.state());
    assert!(
        woken.into_iter().any(|key| key == world.key),
        "stopping the last other task should wake the daemon service"
    );
    world.settle();
    check(
        &world,
        expect![[r#"
            i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED of 2"#]],
    );
}

#[test]
fn daemon_on_disconnected_instance_is_not_replaced() {
    let mut world = daemon_world(ZONES);
    world.settle().connect(1, false).settle();
    check(
        &world,
        expect![[r#"
            i1 (lost) 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED of 2"#]],
    );
    world.connect(1, true).settle();
    check(
        &world,
        expect![[r#"
            i1 1 running, i2 1 running, i3 1 running
            PRIMARY web:1 COMPLETED of 3"#]],
    );
}

#[test]
fn unhealthy_daemon_is_replaced_on_same_instance() {
    let mut world = daemon_world(ZONES);
    let checked = world.definition("checked", 256);
    world.deploy(&checked).settle();
    let unhealthy = world.tasks()[0].clone();
    world.report(&unhealthy, TaskStatus::Running, HealthStatus::Unhealthy);
    assert_eq!(world.plan().report.notes, [Note::Stopping(1)]);
    world.settle();
    assert_eq!(world.healthy(), 3);
}

/// Without a reservation, waiting replicas could fill a new instance before its log shipper is placed.
#[test]
fn reserves_capacity_for_pending_daemon() {
    let mut world = world(&[], 0);
    let large = world.definition("web", 1000);
    world.builder.daemon("daemon", &large);
    world.builder.instance(1, "a", 4096, 2500);
    world.deploy(&large).scale(9);
    expect!["starts 1; failed to place 8: 1 instance: 1 memory; deployment retired"]
        .assert_eq(&world.plan().report.to_string());
    let replica = world.key.clone();
    world.key = barque_model::id::ServiceKey { name: "daemon".parse().unwrap(), ..replica };
    world.settle();
    check(
        &world,
        expect![[r#"
            i1 1 running
            PRIMARY web:2 COMPLETED of 1"#]],
    );
    let definition = world.builder.state().task_definition(&large).unwrap().spec.clone();
    let request = barque_placement::Request::new(&definition, "other", 1).unwrap();
    let view = view::for_cluster(world.builder.state(), &world.key.cluster, &request);
    assert_eq!(
        view.candidates()[0].free.memory_mib,
        500,
        "no capacity should be reserved for a daemon that is already placed"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn converges_to_one_daemon_per_instance(steps in prop::collection::vec(step(), 0..60)) {
        let mut world = daemon_world(&["a", "b", "c", "a", "b"]);
        for step in &steps {
            if let Step::Configure(min, _) = step {
                world.configure((*min).min(99), 100);
            } else if !matches!(step, Step::Scale(_)) {
                apply_step(&mut world, step);
            }
        }
        restore_instances(&mut world, None);
        world.configure(50, 100);
        let good = world.definition("web", 256);
        world.deploy(&good).settle_within_ms(30_000);
        let service = world.service();
        prop_assert_eq!(service.desired_count, 5);
        prop_assert_eq!(service.deployments.len(), 1);
        prop_assert_eq!(service.deployments[0].rollout_state, RolloutState::Completed);
        let staying = world.tasks().into_iter().filter(|task| task.desired_status == DesiredStatus::Running);
        let instances: Vec<u128> = staying.map(|task| task.instance.unwrap().0).collect();
        let distinct: std::collections::BTreeSet<u128> = instances.iter().copied().collect();
        prop_assert_eq!((instances.len(), distinct.len()), (5, 5));
    }
}
