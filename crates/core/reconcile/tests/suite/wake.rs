//! Tests which services an event affects.

use crate::world::{World, world};
use barque_model::InstanceId;
use barque_reconcile::affected;
use barque_state::Event;

fn affected_names(world: &World, event: &Event) -> Vec<String> {
    affected(event, world.builder.state()).iter().map(|key| key.name.to_string()).collect()
}

#[test]
fn schedulable_instance_wakes_all_services_in_cluster() {
    let mut world = world(&["a"], 1);
    let definition = world.definition("web", 64);
    world.builder.service("api", &definition, 0);
    world.settle();
    assert_eq!(affected_names(&world, &Event::InstanceUpdated(InstanceId(1))), ["api", "web"]);
}

#[test]
fn disconnected_instance_wakes_only_services_with_tasks_on_it() {
    let mut world = world(&["a", "b"], 1);
    let definition = world.definition("web", 64);
    world.builder.service("api", &definition, 0);
    world.settle();
    let host = world.tasks()[0].instance.unwrap();
    world.connect(1, false).connect(2, false);
    assert_eq!(affected_names(&world, &Event::InstanceUpdated(host)), ["web"]);
    assert_eq!(affected_names(&world, &Event::InstanceDeregistered(host)), ["web"]);
    let other = InstanceId(3 - host.0);
    assert_eq!(affected_names(&world, &Event::InstanceUpdated(other)), [""; 0]);
}
