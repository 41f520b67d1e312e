//! Sends agents the hosts that participate in the task network, so that the hosts can connect to each other.

use crate::inner::{Inner, LastUpdate};
use barque_model::attribute;
use barque_proto::agent::v1::{TaskNetwork, WireGuardPeer, master_message};
use barque_state::State;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// Each update goes to every agent and lists every host, so the minimum interval between updates grows with
/// the number of hosts.
const UPDATE_INTERVAL_PER_HOST: Duration = Duration::from_millis(10);

/// Sends an update to all local agents if the network has changed.
pub(crate) fn announce(inner: &Inner) {
    let network = inner.replica.with_state(from_state);
    let mut last_update = inner.task_network.lock();
    let hosts = network.machines.len() + network.peers.len();
    let interval = UPDATE_INTERVAL_PER_HOST * u32::try_from(hosts).unwrap_or(u32::MAX);

    // A new index alone causes no update. It is kept for new sessions, unless the content is outdated.
    let previous_index = std::mem::replace(&mut last_update.network.applied_index, network.applied_index);
    if network == last_update.network {
        return;
    }
    if last_update.at.is_some_and(|at| at.elapsed() < interval) {
        last_update.network.applied_index = previous_index;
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
    // The first four addresses of a subnet are reserved.
    let is_used = state
        .network()
        .subnets()
        .iter()
        .any(|subnet| subnet.last_allocated.to_bits() - subnet.range.first().to_bits() >= 4);
    let network = TaskNetwork {
        range: state.network().range().to_string(),
        is_used,
        applied_index: state.last_applied(),
        ..TaskNetwork::default()
    };
    if state.is_network_encrypted() {
        return TaskNetwork { is_encrypted: true, peers: peers(state), ..network };
    }

    let addresses = state.instance_summaries().filter_map(|instance| instance.address);
    let mut machines: Vec<u32> = addresses.map(Ipv4Addr::to_bits).collect();
    machines.sort_unstable();
    machines.dedup();
    TaskNetwork { machines, ..network }
}

/// Returns the hosts that have a key. An address or a key that several instances claim belongs to a connected one, and
/// then to the one that registered first, so that a new host cannot displace another.
fn peers(state: &State) -> Vec<WireGuardPeer> {
    let mut instances: Vec<_> = state.instances().collect();
    instances.sort_by_key(|instance| (!instance.connected, instance.registered_at));

    let mut peers = BTreeMap::new();
    let mut keys = BTreeSet::new();
    for instance in instances {
        let address = instance.attribute(attribute::ADDRESS).and_then(|text| text.parse::<Ipv4Addr>().ok());
        let key = instance
            .attribute(attribute::WIREGUARD_KEY)
            .and_then(|text| <[u8; 32] as hex::FromHex>::from_hex(text).ok());
        if let Some((address, key)) = address.zip(key)
            && !peers.contains_key(&address)
            && keys.insert(key)
        {
            peers.insert(
                address,
                WireGuardPeer { address: address.to_bits(), public_key: key.to_vec().into() },
            );
        }
    }
    peers.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::Attribute;
    use barque_state::Command;
    use barque_state::builder::Builder;
    use barque_test_support::master::register_instance;

    #[test]
    fn encrypted_network_lists_only_hosts_with_a_key_of_their_own() {
        let mut cluster = Builder::new("default");
        let hosts = [
            (1, "10.0.0.1", "01"),
            (2, "10.0.0.2", ""),
            (3, "10.0.0.1", "03"),
            (4, "10.0.0.4", "01"),
            (5, "10.0.0.5", "05"),
        ];
        for (number, address, key) in hosts {
            let Command::RegisterInstance(mut registration) = register_instance(number, 1024, 1024) else {
                unreachable!()
            };
            let attributes =
                [(attribute::ADDRESS, address.to_owned()), (attribute::WIREGUARD_KEY, key.repeat(32))];
            let attributes = attributes.into_iter().filter(|(_, value)| !value.is_empty());
            registration
                .attributes
                .extend(attributes.map(|(name, value)| Attribute { name: name.into(), value: Some(value) }));
            cluster.accept(Command::RegisterInstance(registration));
        }
        assert_eq!(from_state(cluster.state()).machines.len(), 4);

        cluster.accept(Command::Commit(State::set_network_encryption(true)));
        let network = from_state(cluster.state());

        let peers: Vec<_> =
            network.peers.iter().map(|peer| (peer.address & 0xff, peer.public_key[0])).collect();
        assert_eq!(peers, [(1, 1), (5, 5)]);
        assert!(network.is_encrypted && network.machines.is_empty());
    }
}
