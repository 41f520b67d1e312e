//! The way from a bridge to the same bridge of other machines: a VXLAN interface that is told of each of them.
//!
//! As on any Ethernet, what goes to an address that nobody knows yet goes to all, and the kernel learns from the answer where
//! it is. So machines know of each other, and nothing of each other's tasks: routes would have to follow every task.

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
use crate::netns::{exists_is_fine, index, netlink, set};

/// Name of the interface, beside the ports of tasks.
const OTHERS: &str = "others";
/// The port that IANA gave to VXLAN.
pub(super) const PORT: u16 = 4789;
/// What is left of an Ethernet frame's 1500 bytes beside the headers of a VXLAN.
pub(super) const MTU_BYTES: u32 = 1450;
/// Stands for all hardware addresses that are not known.
const UNKNOWN: [u8; 6] = [0; 6];

/// The machines that a bridge is connected with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Span {
    /// The source address of outgoing packets: the one that this machine registered, since the others accept no other. `None` leaves
    /// the choice to the kernel, as needed behind NAT.
    pub(crate) source: Option<Ipv4Addr>,
    /// The other machines.
    pub(crate) others: BTreeSet<Ipv4Addr>,
}

/// The VXLAN network identifier of a task network.
pub(super) fn vni(network: Ipv4Net) -> u32 {
    network.network().to_bits() >> 8
}

/// Whether this thread's namespace has the interface.
pub(super) async fn is_there() -> Result<bool, NetworkError> {
    Ok(index(&netlink()?, OTHERS).await?.is_some())
}

/// Makes the interface in the namespace of a switch. It sends from the one of this thread. `id` is the same on all machines.
pub(super) async fn make(handle: &Handle, switch: &File, id: u32) -> Result<(), NetworkError> {
    let link = LinkVxlan::new(OTHERS, id).port(PORT).learning(true).mtu(MTU_BYTES);
    exists_is_fine(handle.link().add(link.setns_by_fd(switch.as_raw_fd()).build()).execute().await)
        .map_err(NetworkError::netlink("create the VXLAN interface"))
}

/// Puts the interface of this thread's namespace into its bridge, lets it reach these machines, and forgets others.
pub(super) async fn reach(span: &Span, gone: &[Ipv4Addr]) -> Result<(), NetworkError> {
    let mut handle = netlink()?;
    let bridge = existing_index(&handle, BRIDGE).await?;
    let others = existing_index(&handle, OTHERS).await?;
    let source =
        LinkMessageBuilder::<LinkVxlan>::new(OTHERS).local(span.source.unwrap_or(Ipv4Addr::UNSPECIFIED));
    let changed = handle.link().change(source.build()).execute().await;
    changed.map_err(NetworkError::netlink("set the source address of the VXLAN interface"))?;
    set(&handle, LinkUnspec::new_with_index(others).controller(bridge).up()).await?;
    for machine in &span.others {
        add(&mut handle, others, *machine).await?;
    }
    for machine in gone {
        remove(&handle, others, *machine).await;
    }
    Ok(())
}

/// Lets what goes to all go to this machine too.
async fn add(handle: &mut Handle, overlay: u32, machine: Ipv4Addr) -> Result<(), NetworkError> {
    let mut request =
        NetlinkMessage::from(RouteNetlinkMessage::NewNeighbour(entry(handle, overlay, machine)));
    request.header.flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_APPEND;
    let failed = |source| NetworkError::Netlink { operation: format!("add VXLAN peer {machine}"), source };
    let mut answers = handle.request(request).map_err(failed)?;
    while let Some(answer) = answers.next().await {
        if let NetlinkPayload::Error(err) = answer.payload {
            return exists_is_fine(Err(Error::NetlinkError(err))).map_err(failed);
        }
    }
    Ok(())
}

/// Forgets a machine.
async fn remove(handle: &Handle, overlay: u32, machine: Ipv4Addr) {
    // What is forgotten already needs nothing more.
    let _ = handle.neighbours().del(entry(handle, overlay, machine)).execute().await;
}

fn entry(handle: &Handle, overlay: u32, machine: Ipv4Addr) -> NeighbourMessage {
    let request = handle.neighbours().add_bridge(overlay, &UNKNOWN);
    request.flags(NeighbourFlags::Own).destination(IpAddr::V4(machine)).message_mut().clone()
}

#[cfg(test)]
mod tests;
