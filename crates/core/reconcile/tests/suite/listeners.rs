//! The placement of tasks beside load balancer nodes, and of those that use Service Connect.

use crate::world::{World, world};
use barque_model::routing::ServiceConnect;
use barque_model::{InstanceId, Routing};
use barque_reconcile::listeners::{NODE_KIND, NODES_BY_PORT};
use barque_state::Command;
use barque_state::command::CreateService;
use barque_state::store::{BASE_LEVEL, Commit, IndexEntry, Key, Row, Write};

fn two_instances() -> World {
    world(&["a", "b"], 0)
}

#[test]
fn static_host_port_avoids_a_listener() {
    let mut world = two_instances();
    let node = Row {
        indexes: vec![IndexEntry::new(NODES_BY_PORT, "80/tcp")],
        ..Row::new(Key::new(NODE_KIND, format!("app/web/1:{}", InstanceId(1))), Vec::new())
    };
    let writes = vec![Write::Put { row: node.into(), quota: 1 }];
    world.builder.accept(Command::Commit(Commit { level: BASE_LEVEL, conditions: Vec::new(), writes }));
    let server = world.builder.server_definition("server");
    let mut spec = world.builder.state().task_definition(&server).unwrap().spec.clone();
    spec.containers[0].port_mappings[0].host_port = 80;
    let fixed = world.builder.register(spec);
    world.key = world.builder.service("site", &fixed, 2);
    world.run_for_ms(2000);
    assert_eq!(world.tasks().iter().map(|task| task.instance).collect::<Vec<_>>(), [Some(InstanceId(2))]);
}

#[test]
fn service_connect_requires_its_capability() {
    let mut world = two_instances();
    let namespace = "shop".into();
    let namespace_arn = "arn:aws:servicediscovery:::namespace/ns-1".into();
    let connect = ServiceConnect { enabled: true, namespace, namespace_arn, ..ServiceConnect::default() };
    let routing = Routing { service_connect: Some(connect), ..Routing::default() };
    let server = world.builder.server_definition("server");
    let new = CreateService { routing, ..world.builder.new_service("site", &server, 1) };
    world.key = world.builder.create(new);
    world.run_for_ms(2000);
    assert!(world.tasks().is_empty() && world.has_event("attribute"), "{}", world.events(3));
}
