//! Names and MAC addresses of interfaces. They are derived, so all agents on a host agree on them without
//! shared state.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

/// Prefix of the host's interfaces to task networks.
pub(super) const BRIDGE_PREFIX: &str = "bqn";

/// Prefix of the bridge-side veth ends.
pub(super) const PORT_PREFIX: &str = "bq";

/// Returns the name of the bridge-side veth end. Interface names are limited to 15 bytes.
pub(super) fn port_name(id: &str) -> String {
    let id = id.strip_prefix("eni-0").unwrap_or(id);
    format!("{PORT_PREFIX}{}", id.get(..11).unwrap_or(id))
}

/// Derives a MAC address from an IP address, so that ARP caches stay valid when the address is reused.
pub(super) fn mac_address(ip: Ipv4Addr) -> Vec<u8> {
    [&[0x0a, 0x58][..], &ip.octets()].concat()
}

/// Returns the name of the host's interface to a task network.
pub(super) fn bridge_name(network: Ipv4Net) -> String {
    format!("{BRIDGE_PREFIX}{:08x}{:02}", network.network().to_bits(), network.prefix_len())
}

/// The inverse of [`bridge_name`].
pub(super) fn network_of_bridge(name: &str) -> Option<Ipv4Net> {
    let (address, prefix) = name.strip_prefix(BRIDGE_PREFIX)?.split_at_checked(8)?;
    Ipv4Net::new(Ipv4Addr::from_bits(u32::from_str_radix(address, 16).ok()?), prefix.parse().ok()?).ok()
}
