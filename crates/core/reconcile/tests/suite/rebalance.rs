//! Rebalancing of services whose tasks are unevenly distributed.

use crate::properties::{apply_step, restore_instances, step};
use crate::world::{World, world};
use barque_model::{
    Attribute, InstanceId, PlacementConstraint, PlacementStrategy, Resources, ServiceSettingsChange,
    TaskStatus, Verbatim, attribute, fargate,
};
use barque_reconcile::{Note, Plan, moves};
use barque_state::Command;
use barque_state::command::{RegisterInstance, ServiceChanges};
use expect_test::expect;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// Long enough for all tasks to move, including the delays between moves.
const REBALANCE_TIMEOUT_MS: u64 = 30 * 60_000;

pub(crate) fn rebalance(world: &mut World, enable: bool) -> &mut World {
    let settings =
        ServiceSettingsChange { availability_zone_rebalancing: Some(enable), ..Default::default() };
    world.update(ServiceChanges { settings, ..ServiceChanges::default() })
}

/// Creates four tasks on one instance, then adds a second instance in `zone`.
fn world_with_added_instance(zone: &str) -> World {
    let mut world = world(&["a"], 4);
    rebalance(&mut world, true).settle();
    world.builder.instance(2, zone, 4096, 8192);
    world
}

fn placements(world: &World) -> String {
    world.show().lines().next().unwrap_or_default().to_owned()
}

#[test]
fn moves_tasks_to_new_zone_one_at_a_time() {
    let mut world = world_with_added_instance("b");
    world.settle_within_ms(20_000);
    expect!["i1 4 running"].assert_eq(&placements(&world));
    world.builder.wait_ms(40_000);
    let first = world.plan();
    assert_eq!(first.report.notes, [Note::Starting(1)]);
    expect!["i1 4 running, i2 1 starting"].assert_eq(&placements(&world));
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 2 running, i2 2 running"].assert_eq(&placements(&world));
    expect![[r#"
        (service web) has reached a steady state.
        (service web) is not AZ balanced with 4 tasks in a, 0 tasks in b. AZ Rebalancing in progress.
        (service web) has started 1 tasks in b to AZ Rebalance: (task *).
        (service web) has stopped 1 running tasks in a due to AZ Rebalancing: (task *).
        (service web) has started 1 tasks in b to AZ Rebalance: (task *).
        (service web) has stopped 1 running tasks in a due to AZ Rebalancing: (task *).
        (service web) is AZ balanced with 2 tasks in a, 2 tasks in b.
        (service web) has reached a steady state."#]]
    .assert_eq(&world.events(8));
}

#[test]
fn moves_tasks_to_new_instance_in_same_zone() {
    let mut world = world_with_added_instance("a");
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 2 running, i2 2 running"].assert_eq(&placements(&world));
}

#[test]
fn binpack_rebalances_only_across_zones() {
    let mut world = world_with_added_instance("a");
    let strategy = [("spread", Some("attribute:ecs.availability-zone")), ("binpack", Some("memory"))]
        .map(|(kind, field)| PlacementStrategy::parse(kind, field).unwrap());
    world.update(ServiceChanges { placement_strategy: Some(strategy.into()), ..ServiceChanges::default() });
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 4 running"].assert_eq(&placements(&world));
    world.builder.instance(3, "b", 4096, 8192);
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 2 running, i3 2 running"].assert_eq(&placements(&world));
}

#[test]
fn moves_nothing_when_disabled_or_blocked_by_bounds() {
    let mut world = world_with_added_instance("b");
    rebalance(&mut world, false).settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 4 running"].assert_eq(&placements(&world));
    // With these bounds, a replacement cannot start before a task is stopped.
    rebalance(&mut world, true).configure(50, 100).settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 4 running"].assert_eq(&placements(&world));
}

/// Only tasks of launch type `FARGATE` may run on such instances.
#[test]
fn ignores_fargate_instances() {
    let mut world = world(&["a"], 4);
    rebalance(&mut world, true).settle();
    let cluster = world.key.cluster.clone();
    let attribute =
        |name: &str, value: &str| Attribute { name: name.to_owned(), value: Some(value.to_owned()) };
    let machine = fargate::Machine { size: Resources { cpu_units: 256, memory_mib: 512 }, zones: Vec::new() };
    let group = attribute(attribute::INSTANCE_GROUP, &machine.group(&cluster));
    world.builder.accept(Command::RegisterInstance(RegisterInstance {
        id: InstanceId(2),
        cluster,
        name: "provided".into(),
        registered: Resources { cpu_units: 4096, memory_mib: 8192 },
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: vec![attribute(attribute::AVAILABILITY_ZONE, "b"), group],
        agent_version: "1.0.0".into(),
        runtime_version: "sim".into(),
        verbatim: Verbatim::default(),
    }));
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    assert_eq!(world.plan(), Plan::default(), "the service should be steady");
}

#[test]
fn reports_zone_without_capacity_once_and_retries() {
    let mut world = world_with_added_instance("b");
    let small = PlacementConstraint::MemberOf("ec2InstanceId != i-2".into());
    world.update(ServiceChanges { placement_constraints: Some(vec![small]), ..ServiceChanges::default() });
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 4 running"].assert_eq(&placements(&world));
    expect![[r#"
        (service web) has reached a steady state.
        (service web) is unable to place a task in b because no container instance met all of its requirements."#]]
    .assert_eq(&world.events(2));
    world.builder.instance(3, "b", 4096, 8192);
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 2 running, i3 2 running"].assert_eq(&placements(&world));
}

#[test]
fn retries_failed_move_after_backoff() {
    let mut world = world_with_added_instance("b");
    world.builder.wait_ms(40_000);
    world.plan();
    let moving = world.tasks().into_iter().find(|task| task.instance == Some(InstanceId(2))).unwrap();
    world.builder.report(moving.id, TaskStatus::Running);
    world.kill(moving.id);
    let planned = world.plan();
    assert_eq!(planned.report.notes, [], "no task should start");
    assert!(planned.wake_at.is_some());
    world.settle_within_ms(REBALANCE_TIMEOUT_MS);
    expect!["i1 2 running, i2 2 running"].assert_eq(&placements(&world));
}

#[test]
fn previews_moves_before_applying_them() {
    let mut world = world_with_added_instance("b");
    rebalance(&mut world, false);
    let preview = |world: &World| {
        let moves = moves(world.builder.state(), &world.key, world.builder.now(), 1);
        moves.iter().map(|planned_move| (planned_move.from.0, planned_move.to.id.0)).collect::<BTreeSet<_>>()
    };
    assert_eq!(preview(&world), BTreeSet::from([(1, 2)]));
    world.builder.instance(3, "b", 4096, 8192);
    assert_eq!(preview(&world), BTreeSet::from([(1, 2), (1, 3)]));
    rebalance(&mut world, true).settle_within_ms(REBALANCE_TIMEOUT_MS);
    assert_eq!(preview(&world), BTreeSet::new());
}

/// Returns whether task counts differ by at most one between zones, and between the schedulable instances of
/// each zone.
fn is_balanced(world: &World) -> bool {
    let state = world.builder.state();
    let mut hosts: BTreeMap<(&str, InstanceId), u32> = BTreeMap::new();
    for instance in state.instances().filter(|instance| instance.accepts_tasks()) {
        hosts.insert((instance.attribute(attribute::AVAILABILITY_ZONE).unwrap(), instance.id), 0);
    }
    for task in world.tasks() {
        if let Some(instance) = state.instance_of(&task).filter(|instance| instance.accepts_tasks()) {
            *hosts.get_mut(&(instance.zone(), instance.id)).unwrap() += 1;
        }
    }
    let mut zones: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    for ((zone, _), tasks) in hosts {
        zones.entry(zone).or_default().push(tasks);
    }
    let is_even = |tasks: &[u32]| tasks.iter().max().unwrap() - tasks.iter().min().unwrap() <= 1;
    let sums: Vec<u32> = zones.values().map(|tasks| tasks.iter().sum()).collect();
    is_even(&sums) && zones.values().all(|tasks| is_even(tasks))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// [`World::plan`] checks that each plan respects the service's bounds and that a second plan is empty.
    #[test]
    fn rebalancing_converges_after_any_events(
        desired in 0..9_u32, steps in prop::collection::vec(step(), 0..60), silent in prop::option::of(0..5_u8),
    ) {
        let mut world = world(&["a", "b", "c", "a", "b"], desired);
        rebalance(&mut world, true);
        for step in &steps {
            apply_step(&mut world, step);
        }
        restore_instances(&mut world, silent);
        world.configure(100, 200);
        let good = world.definition("web", 256);
        world.deploy(&good).settle_within_ms(REBALANCE_TIMEOUT_MS);
        prop_assert!(is_balanced(&world), "{}", world.show());
        prop_assert_eq!(moves(world.builder.state(), &world.key, world.builder.now(), 1), []);
    }
}
