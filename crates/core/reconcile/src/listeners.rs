//! The host ports that load balancers occupy. Their nodes are rows of the resource store, which declare the ports
//! in an index, so that placement needs no knowledge of their bodies.

use alloc::string::ToString;
use alloc::vec::{self, Vec};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{InstanceId, Port, Routing};
use barque_state::State;
use barque_state::routes::{self, Claimant};
use barque_state::store::Selector;

/// The kind of a node's row. Its ID ends with a colon and the ID of the instance.
pub const NODE_KIND: &str = "elb:node";
/// The index of nodes by each port on which they listen, such as `80/tcp`.
pub const NODES_BY_PORT: &str = "port";

/// Returns the instances on which a load balancer listens on a host port, or may still send it traffic that is not
/// meant for `claimant`.
pub fn instances<'a>(
    state: &'a State,
    port: Port,
    claimant: Claimant<'_>,
) -> impl Iterator<Item = InstanceId> + use<'a> {
    let selector =
        Selector::Index { kind: NODE_KIND.into(), name: NODES_BY_PORT.into(), value: port.to_string() };
    let nodes = state.store().select(&selector, None);

    nodes
        .filter_map(|node| node.row.key.id.rsplit(':').next()?.parse().ok())
        .chain(routes::instances(state, port, claimant))
}

/// Returns [`instances`] for each port of a service's tasks, and none for the ports that the tasks
/// [relocate](routes::relocated_ports).
pub fn avoided_instances<'a>(
    state: &'a State,
    spec: &TaskDefinitionSpec,
    routing: Option<&Routing>,
    claimant: Claimant<'a>,
) -> impl Fn(Port) -> vec::IntoIter<InstanceId> + use<'a> {
    let relocated = routes::relocated_ports(state, spec, routing);

    move |port| {
        Vec::from_iter(instances(state, port, claimant).filter(|_| !relocated.contains(&port))).into_iter()
    }
}
