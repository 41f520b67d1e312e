//! Whom an event concerns.

use crate::world::{World, world};
use barque_model::InstanceId;
use barque_reconcile::affected;
use barque_state::Event;

fn names(world: &World, event: &Event) -> Vec<String> {
    affected(event, world.builder.state()).iter().map(|key| key.name.to_string()).collect()
}

#[test]
fn an_instance_that_takes_tasks_wakes_all_services_of_its_cluster() {
    let mut world = world(&["a"], 1);
    let definition = world.definition("web", 64);
    world.builder.service("api", &definition, 0);
    world.settle();
    assert_eq!(names(&world, &Event::InstanceUpdated(InstanceId(1))), ["api", "web"]);
}

#[test]
fn a_silent_instance_wakes_the_services_with_tasks_there() {
    let mut world = world(&["a", "b"], 1);
    let definition = world.definition("web", 64);
    world.builder.service("api", &definition, 0);
    world.settle();
    let host = world.tasks()[0].instance.unwrap();
    world.connect(1, false).connect(2, false);
    assert_eq!(names(&world, &Event::InstanceUpdated(host)), ["web"]);
    assert_eq!(names(&world, &Event::InstanceDeregistered(host)), ["web"]);
    let other = InstanceId(3 - host.0);
    assert_eq!(names(&world, &Event::InstanceUpdated(other)), [""; 0]);
}
