//! Lets a host and its `bridge` containers connect to tasks of the default VPC on other hosts.
//!
//! All hosts use the same gateway address, so a task's reply to it stays on the task's own host. Each host
//! therefore has a second port on the switch, with an address that is unique among the hosts. Routing rules send
//! the traffic of the host and its containers through that port. If the rules are lost, only remote tasks become
//! unreachable.

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;
use std::path::Path;

use ipnet::Ipv4Net;
use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth};
use rtnetlink::packet_route::route::RouteScope;
use rtnetlink::packet_route::rule::RuleAction;
use rtnetlink::{Handle, LinkMessageBuilder, LinkUnspec, LinkVeth, RouteMessageBuilder};

use super::interface::{bridge_name, mac_address};
use super::namespace::THREAD_NETNS;
use super::switch::{self, Switch};
use super::{BridgeConfig, overlay};
use crate::NetworkError;
use crate::netns::{
    LOOPBACK, addresses, existing_index, ignore_exists, link_index, netlink, remove_link, set_link,
};

/// The hosts' addresses on the overlay. The block is reserved (RFC 1112), so it overlaps no VPC.
pub(super) const ADDRESSES: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 4);
/// Name of the port inside the switch.
pub(super) const PORT: &str = "host";
/// Priority of the routing rules, which also identifies them.
const RULE_PRIORITY: u32 = 17_800;

/// Returns the address on the overlay of the host that registered with `host`.
fn overlay_address(host: Ipv4Addr) -> Ipv4Addr {
    host | ADDRESSES.network()
}

/// Connects the host that registered with the address `host` to the existing switch of `network`. The call is
/// idempotent.
pub(super) async fn connect(
    config: &BridgeConfig,
    network: Ipv4Net,
    host: Ipv4Addr,
) -> Result<(), NetworkError> {
    let handle = netlink()?;
    let uplink = bridge_name(network);
    let address = overlay_address(host);
    let name = format!("{uplink}h");
    if link_index(&handle, &name).await?.is_none() || !addresses(&handle).await?.contains(&address) {
        // An existing port has the host's previous address.
        remove_link(&handle, &name).await?;
        create_port(&Switch::new(&config.state, &uplink), name.clone(), address).await?;
    }
    // Both interfaces are on one link. Each must answer ARP only for its own address, and accept packets whose
    // replies leave through the other.
    for interface in [&uplink, &name] {
        for (parameter, value) in [("arp_ignore", "1"), ("rp_filter", "2")] {
            let path = Path::new("/proc/sys/net/ipv4/conf").join(interface).join(parameter);
            fs::write(&path, value).map_err(NetworkError::write_state(&path))?;
        }
    }
    let link = existing_index(&handle, &name).await?;
    ignore_exists(handle.address().add(link, IpAddr::V4(address), 32).execute().await)
        .map_err(NetworkError::netlink(format!("assign an address to {name}")))?;
    set_link(&handle, LinkUnspec::new_with_index(link).up()).await?;

    let table = overlay::vni(network);
    let first = network.network();
    let prefix = network.prefix_len();
    let route = RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(first, prefix).table_id(table);
    let route = route.output_interface(link).scope(RouteScope::Link).pref_source(address);
    ignore_exists(handle.route().add(route.build()).execute().await)
        .map_err(NetworkError::netlink("add the route to the tasks of other hosts"))?;
    for source in [LOOPBACK, &config.name, "docker0"] {
        let rule = handle.rule().add().v4().input_interface(source).destination_prefix(first, prefix);
        ignore_exists(
            rule.table_id(table).action(RuleAction::ToTable).priority(RULE_PRIORITY).execute().await,
        )
        .map_err(NetworkError::netlink("add a routing rule for the tasks of other hosts"))?;
    }
    Ok(())
}

/// Creates a veth pair between the switch and this thread's namespace, where its end is called `name`.
async fn create_port(switch: &Switch, name: String, address: Ipv4Addr) -> Result<(), NetworkError> {
    let host = File::open(THREAD_NETNS)
        .map_err(|source| NetworkError::OpenNamespace { pid: std::process::id(), source })?;
    let create = move || async move {
        let handle = netlink()?;
        let peer = LinkUnspec::new_with_name(&name).address(mac_address(address)).mtu(overlay::MTU_BYTES);
        let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
            .name(PORT.to_owned())
            .set_info_data(InfoData::Veth(InfoVeth::Peer(peer.setns_by_fd(host.as_raw_fd()).build())))
            .controller(existing_index(&handle, switch::BRIDGE).await?)
            .up();
        ignore_exists(handle.link().add(pair.build()).execute().await)
            .map_err(NetworkError::netlink("connect the host to the overlay"))
    };
    switch.run(create).await
}

/// Removes the routing rules. The ports and routes end with their switches.
pub(super) async fn remove_rules(handle: &Handle) -> Result<(), NetworkError> {
    crate::netns::remove_routing_rules(handle, RULE_PRIORITY).await
}
