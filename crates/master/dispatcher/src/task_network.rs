//! Sends agents the hosts that participate in the task network, so that the hosts can connect to each other.

use crate::inner::{Inner, LastUpdate};
use barque_proto::agent::v1::{TaskNetwork, master_message};
use barque_state::State;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// Each update goes to every agent and lists every host, so the minimum interval between updates grows with
/// the number of hosts.
const UPDATE_INTERVAL_PER_HOST: Duration = Duration::from_millis(10);

/// Sends an update to all local agents if the network has changed.
pub(crate) fn announce(inner: &Inner) {
    let network = inner.replica.with_state(from_state);
    let mut last_update = inner.task_network.lock();
    let interval = UPDATE_INTERVAL_PER_HOST * u32::try_from(network.machines.len()).unwrap_or(u32::MAX);
    if network == last_update.network || last_update.at.is_some_and(|at| at.elapsed() < interval) {
        return;
    }
    inner.sessions.broadcast(&master_message::Message::TaskNetwork(network.clone()));
    *last_update = LastUpdate { network, at: Some(Instant::now()) };
}

/// Returns the network for a new session. It reuses the last update, to avoid scanning the fleet for each
/// agent that connects.
pub(crate) fn last_announced(inner: &Inner) -> TaskNetwork {
    let last_update = inner.task_network.lock();
    if last_update.at.is_some() { last_update.network.clone() } else { inner.replica.with_state(from_state) }
}

/// Builds the task network from the state.
fn from_state(state: &State) -> TaskNetwork {
    let addresses = state.instance_summaries().filter_map(|instance| instance.address);
    let mut machines: Vec<u32> = addresses.map(Ipv4Addr::to_bits).collect();
    machines.sort_unstable();
    machines.dedup();
    // The first four addresses of a subnet are reserved.
    let is_used = state
        .network()
        .subnets()
        .iter()
        .any(|subnet| subnet.last_allocated.to_bits() - subnet.range.first().to_bits() >= 4);
    TaskNetwork { range: state.network().range().to_string(), machines, is_used }
}
