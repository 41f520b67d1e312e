//! Tells agents who else has part in the task network, so that their machines connect with each other.

use crate::inner::{Inner, Told};
use barque_proto::agent::v1::{TaskNetwork, master_message};
use barque_state::State;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// News go to every agent and name every machine: the more there are, the more of them are gathered first.
const PAUSE_PER_MACHINE: Duration = Duration::from_millis(10);

/// Tells all agents here if something has changed.
pub(crate) fn announce(inner: &Inner) {
    let network = inner.replica.with_state(of);
    let mut told = inner.task_network.lock();
    let pause = PAUSE_PER_MACHINE * u32::try_from(network.machines.len()).unwrap_or(u32::MAX);
    if network == told.network || told.at.is_some_and(|at| at.elapsed() < pause) {
        return;
    }
    inner.sessions.tell_all(&master_message::Message::TaskNetwork(network.clone()));
    *told = Told { network, at: Some(Instant::now()) };
}

/// What a new session hears: what all have heard, so that nobody looks at the whole fleet for each agent that joins.
pub(crate) fn last_told(inner: &Inner) -> TaskNetwork {
    let told = inner.task_network.lock();
    if told.at.is_some() { told.network.clone() } else { inner.replica.with_state(of) }
}

/// The task network as a state has it.
fn of(state: &State) -> TaskNetwork {
    let addresses = state.instance_briefs().filter_map(|instance| instance.address);
    let mut machines: Vec<u32> = addresses.map(Ipv4Addr::to_bits).collect();
    machines.sort_unstable();
    machines.dedup();
    TaskNetwork { range: state.network().range().to_string(), machines }
}
