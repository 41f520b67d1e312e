//! Services that have come to stand unevenly.

use crate::properties::{heal_instances, step, take};
use crate::world::{World, world};
use barque_model::{
    Attribute, InstanceId, PlacementConstraint, PlacementStrategy, Resources, ServiceSettingsChange,
    TaskStatus, attribute, fargate,
};
use barque_reconcile::{Note, Plan, moves};
use barque_state::Command;
use barque_state::command::{RegisterInstance, ServiceChanges};
use expect_test::expect;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// Long enough for everything to move, with the pauses between.
const LONG_MS: u64 = 30 * 60_000;

fn rebalance(world: &mut World, enable: bool) -> &mut World {
    let settings =
        ServiceSettingsChange { availability_zone_rebalancing: Some(enable), ..Default::default() };
    world.update(ServiceChanges { settings, ..ServiceChanges::default() })
}

/// Four tasks on one instance, and another one that comes later.
fn after_a_machine_came(zone: &str) -> World {
    let mut world = world(&["a"], 4);
    rebalance(&mut world, true).settle();
    world.builder.instance(2, zone, 4096, 8192);
    world
}

fn places(world: &World) -> String {
    world.show().lines().next().unwrap_or_default().to_owned()
}

#[test]
fn a_zone_that_comes_gets_its_part_one_task_after_the_other() {
    let mut world = after_a_machine_came("b");
    world.settle_within_ms(20_000);
    expect!["i1 4 running"].assert_eq(&places(&world));
    world.builder.wait_ms(40_000);
    let first = world.plan();
    assert_eq!(first.report.notes, [Note::Starting(1)]);
    expect!["i1 4 running, i2 1 starting"].assert_eq(&places(&world));
    world.settle_within_ms(LONG_MS);
    expect!["i1 2 running, i2 2 running"].assert_eq(&places(&world));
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
fn a_machine_that_comes_gets_its_part_of_its_zone() {
    let mut world = after_a_machine_came("a");
    world.settle_within_ms(LONG_MS);
    expect!["i1 2 running, i2 2 running"].assert_eq(&places(&world));
}

#[test]
fn whoever_packs_instances_only_has_zones_evened_out() {
    let mut world = after_a_machine_came("a");
    let strategy = [("spread", Some("attribute:ecs.availability-zone")), ("binpack", Some("memory"))]
        .map(|(kind, field)| PlacementStrategy::parse(kind, field).unwrap());
    world.update(ServiceChanges { placement_strategy: Some(strategy.into()), ..ServiceChanges::default() });
    world.settle_within_ms(LONG_MS);
    expect!["i1 4 running"].assert_eq(&places(&world));
    world.builder.instance(3, "b", 4096, 8192);
    world.settle_within_ms(LONG_MS);
    expect!["i1 2 running, i3 2 running"].assert_eq(&places(&world));
}

#[test]
fn nothing_moves_where_it_is_disabled_or_cannot_be() {
    let mut world = after_a_machine_came("b");
    rebalance(&mut world, false).settle_within_ms(LONG_MS);
    expect!["i1 4 running"].assert_eq(&places(&world));
    // No deployment could start a task before it stops one.
    rebalance(&mut world, true).configure(50, 100).settle_within_ms(LONG_MS);
    expect!["i1 4 running"].assert_eq(&places(&world));
}

/// Only tasks of launch type `FARGATE` may go there.
#[test]
fn machines_that_are_provided_for_others_make_nothing_uneven() {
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
    }));
    world.settle_within_ms(LONG_MS);
    assert_eq!(world.plan(), Plan::default(), "it is at rest");
}

#[test]
fn a_zone_without_room_is_told_once_and_looked_at_again() {
    let mut world = after_a_machine_came("b");
    let small = PlacementConstraint::MemberOf("ec2InstanceId != i-2".into());
    world.update(ServiceChanges { placement_constraints: Some(vec![small]), ..ServiceChanges::default() });
    world.settle_within_ms(LONG_MS);
    expect!["i1 4 running"].assert_eq(&places(&world));
    expect![[r#"
        (service web) has reached a steady state.
        (service web) is unable to place a task in b because no container instance met all of its requirements."#]]
    .assert_eq(&world.events(2));
    world.builder.instance(3, "b", 4096, 8192);
    world.settle_within_ms(LONG_MS);
    expect!["i1 2 running, i3 2 running"].assert_eq(&places(&world));
}

#[test]
fn a_task_that_ends_on_its_way_is_tried_again_after_a_pause() {
    let mut world = after_a_machine_came("b");
    world.builder.wait_ms(40_000);
    world.plan();
    let moving = world.tasks().into_iter().find(|task| task.instance == Some(InstanceId(2))).unwrap();
    world.builder.report(moving.id, TaskStatus::Running);
    world.kill(moving.id);
    let planned = world.plan();
    assert_eq!(planned.report.notes, [], "no task starts");
    assert!(planned.wake_at.is_some());
    world.settle_within_ms(LONG_MS);
    expect!["i1 2 running, i2 2 running"].assert_eq(&places(&world));
}

#[test]
fn moves_are_shown_before_they_are_made() {
    let mut world = after_a_machine_came("b");
    rebalance(&mut world, false);
    let shown = |world: &World| {
        let moves = moves(world.builder.state(), &world.key, world.builder.now(), 1);
        moves.iter().map(|each| (each.from.0, each.to.id.0)).collect::<BTreeSet<_>>()
    };
    assert_eq!(shown(&world), BTreeSet::from([(1, 2)]));
    world.builder.instance(3, "b", 4096, 8192);
    assert_eq!(shown(&world), BTreeSet::from([(1, 2), (1, 3)]));
    rebalance(&mut world, true).settle_within_ms(LONG_MS);
    assert_eq!(shown(&world), BTreeSet::new());
}

/// No zone, and no instance of a zone, has two tasks more than another that takes tasks.
fn stands_evenly(world: &World) -> bool {
    let state = world.builder.state();
    let mut hosts: BTreeMap<(&str, InstanceId), u32> = BTreeMap::new();
    for instance in state.instances().filter(|instance| instance.takes_tasks()) {
        hosts.insert((instance.attribute(attribute::AVAILABILITY_ZONE).unwrap(), instance.id), 0);
    }
    for task in world.tasks() {
        if let Some(instance) = state.instance_of(&task).filter(|instance| instance.takes_tasks()) {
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

    /// [`World::plan`] holds each plan to the bounds of the service, and to a second plan that is empty.
    #[test]
    fn whatever_happened_moves_end_and_the_service_stands_evenly(
        desired in 0..9_u32, steps in prop::collection::vec(step(), 0..60), silent in prop::option::of(0..5_u8),
    ) {
        let mut world = world(&["a", "b", "c", "a", "b"], desired);
        rebalance(&mut world, true);
        for step in &steps {
            take(&mut world, step);
        }
        heal_instances(&mut world, silent);
        world.configure(100, 200);
        let good = world.definition("web", 256);
        world.deploy(&good).settle_within_ms(LONG_MS);
        prop_assert!(stands_evenly(&world), "{}", world.show());
        prop_assert_eq!(moves(world.builder.state(), &world.key, world.builder.now(), 1), []);
    }
}
