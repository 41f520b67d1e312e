//! Records whether each node serves, and what its proxy failed to do.

use std::collections::BTreeMap;
use std::time::Duration;

use barque_model::InstanceId;
use barque_routing::elb::Node;
use barque_service_kit::{Resource, StoreError};
use tokio::time::Instant;

use super::{BATCH_MAX, Pass};
use crate::model::Balancer;

/// The time for which a whole node may fail before that is reported. A new node waits for its namespace, and
/// clients that wait for `active` give up at `active_impaired`.
const STARTUP_GRACE: Duration = Duration::from_secs(20);
/// Maximum number of errors that are stored for a node.
const ERRORS_MAX: usize = 10;
/// Maximum number of characters that are stored of a proxy's message.
pub(super) const MESSAGE_LENGTH_MAX: usize = 500;
const NO_ADDRESS: &str =
    "no instance has an address for this load balancer: add one to ingress_spare_addresses";

/// When each node that fails as a whole was first seen failing, by ID.
pub(super) type FailingSince = BTreeMap<String, Instant>;

pub(super) async fn record(pass: Pass, failing_since: &mut FailingSince) -> Result<(), StoreError> {
    let changed = changed_nodes(&pass, failing_since);
    for batch in changed.chunks(BATCH_MAX) {
        let commit = pass.traffic.transact(|tx| {
            for node in batch {
                let stored = tx.get::<Node>(&node.id())?;
                if stored.is_some_and(|it| (&it.interface, &it.zone) == (&node.interface, &node.zone)) {
                    tx.put(node)?;
                }
            }
            Ok::<_, StoreError>(())
        });
        commit.await?;
    }
    Ok(())
}

fn changed_nodes(pass: &Pass, failing_since: &mut FailingSince) -> Vec<Node> {
    let previous = std::mem::take(failing_since);
    let mut changed = Vec::new();
    for balancer in pass.model.balancers.values() {
        for (instance, stored) in &balancer.nodes {
            let is_past_grace = || {
                let since = previous.get(&stored.id()).copied().unwrap_or_else(Instant::now);
                failing_since.insert(stored.id(), since);
                !stored.errors.is_empty() || since.elapsed() >= STARTUP_GRACE
            };
            changed.extend(
                observe(pass, balancer, *instance, stored, is_past_grace).filter(|node| node != stored),
            );
        }
    }
    changed
}

/// Returns the row that a node should have, or `None` if its proxy is silent.
fn observe(
    pass: &Pass,
    balancer: &Balancer,
    instance: InstanceId,
    stored: &Node,
    is_past_grace: impl FnOnce() -> bool,
) -> Option<Node> {
    let ingress = pass.model.ingress.get(&instance)?;
    let ports = balancer.ports_of(stored);
    let mut node = Node { ports, is_ready: false, errors: Vec::new(), ..stored.clone() };
    ingress.addresses.assign(&balancer.row, &mut node);
    if !ingress.is_connected {
        return Some(node);
    }
    let proxy = pass.statuses.get(&instance)?;
    let status = proxy.nodes.get(&stored.load_balancer);
    let errors = status.into_iter().flat_map(|status| &status.errors);
    let is_failing = errors.clone().any(|error| error.listener.is_empty());
    // A node on a draining instance is advertised until another one is ready.
    let is_replaced = !ingress.is_active
        && balancer.nodes.iter().any(|(id, other)| {
            other.is_ready && pass.model.ingress.get(id).is_some_and(crate::model::Ingress::is_available)
        });
    node.is_ready = status.is_some() && !is_failing && !is_replaced;
    node.substituted_ports = status.map(|status| status.substituted_ports.clone()).unwrap_or_default();
    if !is_failing || is_past_grace() {
        let refusal = Some(&proxy.config_error).filter(|error| !error.is_empty());
        let homeless = lacks_address(pass, balancer).then(|| NO_ADDRESS.to_owned());
        let messages =
            balancer.errors.iter().chain(refusal).chain(&homeless).chain(errors.map(|error| &error.message));
        node.errors =
            messages.take(ERRORS_MAX).map(|it| it.chars().take(MESSAGE_LENGTH_MAX).collect()).collect();
    }
    Some(node)
}

/// Returns whether a load balancer needs addresses of its own, and no instance offers them any more.
fn lacks_address(pass: &Pass, balancer: &Balancer) -> bool {
    let mut offered = pass.model.ingress.values().flat_map(|host| host.addresses.own_for(&balancer.row));
    !balancer.row.own_addresses.is_empty() && offered.next().is_none()
}
