//! Tests which services an event affects.

use crate::rebalance::rebalance;
use crate::world::{World, world};
use barque_model::{InstanceId, InstanceStatus};
use barque_reconcile::Watchlist;
use barque_reconcile::view::UncachedPlacer;
use barque_state::Event;

/// Plans every service as a new leader does, applies `change` and returns the services that its events affect.
fn affected_names(world: &mut World, change: impl FnOnce(&mut World) -> Vec<Event>) -> Vec<String> {
    let mut watchlist = Watchlist::default();
    let state = world.builder.state();
    for service in state.services() {
        let _ = watchlist.plan(&UncachedPlacer, state, &service.key, world.builder.now(), 0);
    }
    let events = change(world);
    watchlist.affected(&events, world.builder.state()).iter().map(|key| key.name.to_string()).collect()
}

fn affected_by_joining(world: &mut World, instances: &[(u128, &str)]) -> Vec<String> {
    affected_names(world, |world| {
        let joined = instances.iter().map(|(number, zone)| world.builder.instance(*number, zone, 4096, 8192));
        joined.map(Event::InstanceRegistered).collect()
    })
}

#[test]
fn new_instance_wakes_only_services_that_are_not_idle() {
    let mut world = world(&["a", "b"], 2);
    rebalance(&mut world, true).settle();
    let definition = world.definition("large", 10_000);
    world.builder.service("waiting", &definition, 1);
    assert_eq!(affected_by_joining(&mut world, &[(3, "a")]), ["waiting"]);
}

#[test]
fn new_instance_wakes_idle_service_that_can_spread_to_it() {
    let mut world = world(&["a"], 2);
    rebalance(&mut world, true).settle();
    assert_eq!(affected_by_joining(&mut world, &[(2, "a")]), ["web"]);
}

#[test]
fn new_or_reopened_zone_wakes_idle_services() {
    let mut world = world(&["a", "a", "b"], 2);
    rebalance(&mut world, true).set_status(3, InstanceStatus::Draining).settle();
    let reopen = |world: &mut World| {
        world.set_status(3, InstanceStatus::Active);
        vec![Event::InstanceUpdated(InstanceId(3))]
    };
    assert_eq!(affected_names(&mut world, reopen), ["web"]);
    world.set_status(3, InstanceStatus::Draining);
    assert_eq!(affected_by_joining(&mut world, &[(4, "c"), (5, "c")]), ["web"]);
}

#[test]
fn disconnected_instance_wakes_only_services_with_tasks_on_it() {
    let mut world = world(&["a", "b"], 1);
    let definition = world.definition("web", 64);
    world.builder.service("api", &definition, 0);
    world.settle();
    let host = world.tasks()[0].instance.unwrap();
    world.connect(1, false).connect(2, false);
    assert_eq!(affected_names(&mut world, |_| vec![Event::InstanceUpdated(host)]), ["web"]);
    assert_eq!(affected_names(&mut world, |_| vec![Event::InstanceDeregistered(host)]), ["web"]);
    let other = InstanceId(3 - host.0);
    assert_eq!(affected_names(&mut world, |_| vec![Event::InstanceUpdated(other)]), [""; 0]);
}
