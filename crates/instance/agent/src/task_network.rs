//! Passes task network membership from the masters to the runtime, which connects this host to the others.

use crate::config::AgentConfig;
use crate::engine::Shared;
use crate::error::AgentError;
use barque_model::network::AddressRange;
use barque_proto::agent::v1 as wire;
use barque_runtime::TaskNetwork;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

/// Retry backoff after the runtime fails to join the network.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);
/// How often the tunnel is set up again, in case another program has removed its interface or its routes.
const REPAIR_INTERVAL: Duration = Duration::from_secs(15);

/// Converts an update from a master. Returns `None` if the master does not know the network yet.
pub(crate) fn from_proto(update: &wire::TaskNetwork) -> Option<TaskNetwork> {
    let range: AddressRange = update.range.parse().ok()?;
    let key = |peer: &wire::WireGuardPeer| {
        Some((Ipv4Addr::from_bits(peer.address), peer.public_key[..].try_into().ok()?))
    };
    let keys: BTreeMap<_, _> = update.peers.iter().filter_map(key).collect();
    let hosts =
        update.machines.iter().copied().map(Ipv4Addr::from_bits).chain(keys.keys().copied()).collect();

    Some(TaskNetwork {
        address: range.first(),
        prefix: range.prefix(),
        hosts,
        is_used: update.is_used,
        keys: update.is_encrypted.then_some(keys),
    })
}

/// Applies the network of the checkpoint. After a boot, tasks would otherwise send packets for the tasks of other hosts
/// to the default route, unencrypted, until the masters' network has been applied.
pub(crate) async fn restore(shared: &Shared, stored: Option<&wire::TaskNetwork>) {
    let Some(network) = stored.and_then(from_proto) else { return };

    join(shared, &network).await;
    shared.task_network.send_replace(Some(network));
}

/// Applies a network to the runtime, and returns whether that has succeeded. A failure is logged.
async fn join(shared: &Shared, network: &TaskNetwork) -> bool {
    let joined = shared.runtime.join_network(network).await;
    joined.inspect_err(|error| tracing::warn!(%error, "failed to join the task network; retrying")).is_ok()
}

/// Applies every change to the runtime until the agent stops.
pub(crate) async fn sync_to_runtime(shared: Arc<Shared>) -> Result<(), AgentError> {
    let mut updates = shared.task_network.subscribe();
    loop {
        let network = updates.borrow_and_update().clone();
        let is_encrypted = network.as_ref().is_some_and(|network| network.keys.is_some());
        let has_failed = match network {
            Some(network) => !join(&shared, &network).await,
            None => false,
        };

        let key = shared.runtime.wireguard_key();
        shared.wireguard_key.send_if_modified(|current| std::mem::replace(current, key) != key);

        tokio::select! {
            () = shared.stop.cancelled() => return Ok(()),
            _ = updates.changed() => {}
            () = tokio::time::sleep(RETRY_BACKOFF), if has_failed => {}
            () = tokio::time::sleep(REPAIR_INTERVAL), if is_encrypted => {}
        }
    }
}

/// Returns the address at which clients reach this host's published ports. If the masters run on this host, it
/// is the source address of the default route, or loopback if there is no such route.
pub(crate) fn host_address(config: &AgentConfig) -> Ipv4Addr {
    // An address reserved for documentation (RFC 5737) matches only the default route.
    let default_route = || source_address(&["203.0.113.1:9".to_owned()]);
    let next_hops = config.security.next_hops(&config.masters);
    let address = config.address.or_else(|| source_address(&next_hops)).or_else(default_route);
    address.unwrap_or(Ipv4Addr::LOCALHOST)
}

/// Returns the source address that this host uses to reach the masters, or `None` if they run on this host.
pub(crate) fn source_address(masters: &[String]) -> Option<Ipv4Addr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // Connecting a UDP socket sends nothing; the kernel only selects a route.
    masters.iter().find(|master| socket.connect(master.as_str()).is_ok())?;
    match socket.local_addr().ok()?.ip() {
        IpAddr::V4(address) if !address.is_loopback() && !address.is_unspecified() => Some(address),
        IpAddr::V4(_) | IpAddr::V6(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_address_is_none_for_local_masters() {
        assert_eq!(source_address(&["127.0.0.1:7010".to_owned()]), None);
        assert_eq!(source_address(&[]), None);
    }

    #[test]
    fn decodes_host_addresses_from_integers() {
        let update = wire::TaskNetwork {
            range: "10.178.0.0/16".to_owned(),
            machines: vec![0xc000_0201],
            ..wire::TaskNetwork::default()
        };
        let network = from_proto(&update).unwrap();
        assert_eq!((network.prefix, network.hosts), (16, vec![Ipv4Addr::new(192, 0, 2, 1)]));
        assert_eq!(from_proto(&wire::TaskNetwork::default()), None);
    }
}
