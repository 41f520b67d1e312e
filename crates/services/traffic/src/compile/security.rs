//! Applies a load balancer's security groups to the traffic that does not pass its network interface, where the
//! machine's firewall enforces them.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use barque_model::security_group::{AddressBlock, Direction, Peer, PortRange, Traffic};
use barque_routing::elb::LoadBalancer;
use barque_service_kit::View;

/// Returns the CIDR ranges from which the ingress address accepts clients on a port.
pub(super) fn allowed_sources(
    view: &View<'_>,
    balancer: &LoadBalancer,
    is_udp: bool,
    port: u32,
) -> Vec<String> {
    let ranges =
        peers(view, balancer, Direction::Ingress, is_udp, port).into_iter().filter_map(|peer| match peer {
            Peer::Addresses(block) => Some(block.to_string()),
            Peer::Ipv6Addresses(block) => Some(block.to_string()),
            Peer::Group(_) => None,
        });
    let is_open_to_ipv6 = balancer.is_dualstack && balancer.security_groups.is_empty();
    ranges.chain(is_open_to_ipv6.then(|| "::/0".to_owned())).collect()
}

/// Returns whether the outbound rules allow traffic to a port of a machine. Machines have no security groups, so a
/// rule that names any group matches them.
pub(super) fn allows_target(
    view: &View<'_>,
    balancer: &LoadBalancer,
    is_udp: bool,
    to: (Ipv4Addr, u16),
) -> bool {
    peers(view, balancer, Direction::Egress, is_udp, to.1.into()).into_iter().any(|peer| match peer {
        Peer::Addresses(block) => AddressBlock::containing(to.0, block.prefix()) == Some(block),
        Peer::Ipv6Addresses(_) => false,
        Peer::Group(_) => true,
    })
}

fn peers(
    view: &View<'_>,
    balancer: &LoadBalancer,
    direction: Direction,
    is_udp: bool,
    port: u32,
) -> BTreeSet<Peer> {
    if balancer.security_groups.is_empty() {
        return [Peer::Addresses(AddressBlock::ALL)].into();
    }
    let contains = |ports: PortRange| (ports.first.into()..=ports.last.into()).contains(&port);
    let matches = |traffic| match traffic {
        Traffic::All => true,
        Traffic::Tcp(ports) => !is_udp && contains(ports),
        Traffic::Udp(ports) => is_udp && contains(ports),
        Traffic::Icmp | Traffic::IcmpType { .. } | Traffic::Protocol(_) => false,
    };
    let groups = balancer.security_groups.iter().filter_map(|id| view.security_group(id.parse().ok()?));
    let rules = groups.flat_map(|group| &group.rules);
    rules.filter(|rule| rule.direction == direction && matches(rule.traffic)).map(|rule| rule.peer).collect()
}
