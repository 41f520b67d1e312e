//! The VXLAN overlay that connects a bridge to the same bridge on other hosts.
//!
//! As on any Ethernet, frames for an unknown address are flooded to all hosts, and the kernel learns the
//! location from the reply. Hosts therefore need to know only each other, whereas routing would have to track
//! every task.

pub(super) mod probe;

use std::collections::BTreeSet;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;

use futures::StreamExt;
use ipnet::Ipv4Net;
use rtnetlink::packet_core::{
    NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload,
};
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::neighbour::{NeighbourFlags, NeighbourMessage};
use rtnetlink::{Error, Handle, LinkMessageBuilder, LinkUnspec, LinkVxlan};

use super::switch::BRIDGE;
use crate::NetworkError;
use crate::netns::existing_index;
use crate::netns::{ignore_exists, link_index, netlink, set_link};

/// Name of the VXLAN interface, in the same namespace as the tasks' ports.
pub(super) const INTERFACE: &str = "others";
/// The IANA-assigned VXLAN port.
pub(super) const PORT: u16 = 4789;
/// The outer IP, UDP and VXLAN headers, and the inner Ethernet header.
pub(super) const OVERHEAD_BYTES: u32 = 50;
/// The Ethernet MTU minus the overhead.
pub(super) const MTU_BYTES: u32 = 1500 - OVERHEAD_BYTES;
/// The all-zero MAC address, which marks the default forwarding entries for unknown destinations.
const FLOOD_MAC: [u8; 6] = [0; 6];

/// The hosts that a bridge is connected to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OverlayPeers {
    /// The source address of outgoing packets: the address that this host registered, since its peers accept
    /// no other. `None` leaves the choice to the kernel, as needed behind NAT.
    pub(crate) source: Option<Ipv4Addr>,
    /// Addresses of the other hosts.
    pub(crate) hosts: BTreeSet<Ipv4Addr>,
}

/// Returns the VXLAN network identifier of the default VPC. The masters allocate those of the others.
pub(super) fn vni(network: Ipv4Net) -> u32 {
    network.network().to_bits() >> 8
}

/// Returns whether the VXLAN interface exists in this thread's namespace.
pub(super) async fn exists() -> Result<bool, NetworkError> {
    Ok(link_index(&netlink()?, INTERFACE).await?.is_some())
}

/// Creates the VXLAN interface in a switch's namespace. Its UDP socket stays in this thread's namespace. `id`
/// is the VNI, which is the same on all hosts.
pub(super) async fn create(handle: &Handle, switch: &File, id: u32) -> Result<(), NetworkError> {
    let link = LinkVxlan::new(INTERFACE, id).port(PORT).learning(true).mtu(MTU_BYTES);
    ignore_exists(handle.link().add(link.setns_by_fd(switch.as_raw_fd()).build()).execute().await)
        .map_err(NetworkError::netlink("create the VXLAN interface"))
}

/// Attaches the VXLAN interface in this thread's namespace to the bridge, adds the current peers and removes
/// the stale ones.
pub(super) async fn update_peers(peers: &OverlayPeers, stale: &[Ipv4Addr]) -> Result<(), NetworkError> {
    let mut handle = netlink()?;
    let bridge = existing_index(&handle, BRIDGE).await?;
    let interface = existing_index(&handle, INTERFACE).await?;
    let source =
        LinkMessageBuilder::<LinkVxlan>::new(INTERFACE).local(peers.source.unwrap_or(Ipv4Addr::UNSPECIFIED));
    let changed = handle.link().change(source.build()).execute().await;
    changed.map_err(NetworkError::netlink("set the source address of the VXLAN interface"))?;
    set_link(&handle, LinkUnspec::new_with_index(interface).controller(bridge).up()).await?;
    for host in &peers.hosts {
        add(&mut handle, interface, *host).await?;
    }
    for host in stale {
        remove(&handle, interface, *host).await;
    }
    Ok(())
}

/// Adds a host to the flood list.
async fn add(handle: &mut Handle, overlay: u32, host: Ipv4Addr) -> Result<(), NetworkError> {
    let mut request = NetlinkMessage::from(RouteNetlinkMessage::NewNeighbour(entry(handle, overlay, host)));
    request.header.flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_APPEND;
    let failed = |source| NetworkError::Netlink { operation: format!("add VXLAN peer {host}"), source };
    let mut responses = handle.request(request).map_err(failed)?;
    while let Some(response) = responses.next().await {
        if let NetlinkPayload::Error(err) = response.payload {
            return ignore_exists(Err(Error::NetlinkError(err))).map_err(failed);
        }
    }
    Ok(())
}

/// Removes a host from the flood list.
async fn remove(handle: &Handle, overlay: u32, host: Ipv4Addr) {
    // The entry may already be gone.
    let _ = handle.neighbours().del(entry(handle, overlay, host)).execute().await;
}

fn entry(handle: &Handle, overlay: u32, host: Ipv4Addr) -> NeighbourMessage {
    let request = handle.neighbours().add_bridge(overlay, &FLOOD_MAC);
    request.flags(NeighbourFlags::Own).destination(IpAddr::V4(host)).message_mut().clone()
}

#[cfg(test)]
mod tests;
