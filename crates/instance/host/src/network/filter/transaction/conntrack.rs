//! Deletes entries from the kernel's connection tracking table.

use std::io::{self, ErrorKind};
use std::net::SocketAddrV4;
use std::os::fd::AsRawFd;

use netlink_bindings::utils::{find_attr, push_header_type};
use nix::sys::socket::{MsgFlags, send};

use super::{ACKNOWLEDGE, INET4, send_messages};
use crate::network::raw_netlink::receive;

/// `IPCTNL_MSG_CT_GET` and `IPCTNL_MSG_CT_DELETE` of the conntrack subsystem.
const GET: u16 = 0x101;
const DELETE: u16 = 0x102;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_DUMP: u16 = 0x300;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_REPLY: u16 = 2;
const CTA_ZONE: u16 = 18;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
/// The address attribute and the port attribute of each end of a tuple.
const SOURCE: (u16, u16) = (1, 2);
const DESTINATION: (u16, u16) = (2, 3);
const UDP: u8 = 17;

/// A tracked UDP flow.
#[derive(Debug)]
pub(crate) struct UdpFlow {
    /// Source of the first packet.
    pub(crate) source: SocketAddrV4,
    /// Destination of the first packet, before NAT.
    pub(crate) destination: SocketAddrV4,
    /// Destination of the first packet, after NAT.
    pub(crate) target: SocketAddrV4,
}

/// Deletes the IPv4 UDP flows that `is_stale` selects, in the network namespace of this thread.
pub(crate) fn delete_udp_flows(is_stale: impl Fn(&UdpFlow) -> bool) -> io::Result<()> {
    let socket = send_messages(&message(GET, NLM_F_DUMP, &[]))?;
    let mut keys = Vec::new();
    receive(&socket, |entry| {
        if parse(entry).is_some_and(|flow| is_stale(&flow)) {
            keys.extend(key(entry));
        }
    })?;
    for key in keys {
        send(socket.as_raw_fd(), &message(DELETE, ACKNOWLEDGE, &key), MsgFlags::empty())?;
        match receive(&socket, |_| {}) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            // The entry may have expired since the dump.
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn parse(entry: &[u8]) -> Option<UdpFlow> {
    let end = |direction: u16, (address, port): (u16, u16)| {
        let tuple = find_attr(entry, direction)?;
        let protocol = find_attr(tuple, CTA_TUPLE_PROTO)?;
        find_attr(protocol, CTA_PROTO_NUM).filter(|number| *number == [UDP])?;
        let address: [u8; 4] = *find_attr(find_attr(tuple, CTA_TUPLE_IP)?, address)?.first_chunk()?;
        let port = u16::from_be_bytes(*find_attr(protocol, port)?.first_chunk()?);
        Some(SocketAddrV4::new(address.into(), port))
    };
    Some(UdpFlow {
        source: end(CTA_TUPLE_ORIG, SOURCE)?,
        destination: end(CTA_TUPLE_ORIG, DESTINATION)?,
        target: end(CTA_TUPLE_REPLY, SOURCE)?,
    })
}

/// Returns the attributes that identify an entry. A request without a tuple would flush the whole table.
fn key(entry: &[u8]) -> Option<Vec<u8>> {
    let tuple = find_attr(entry, CTA_TUPLE_ORIG)?;
    let mut key = Vec::new();
    push_header_type(&mut key, CTA_TUPLE_ORIG, u16::try_from(tuple.len()).ok()?, true);
    key.extend(tuple);
    if let Some(zone) = find_attr(entry, CTA_ZONE) {
        push_header_type(&mut key, CTA_ZONE, u16::try_from(zone.len()).ok()?, false);
        key.extend(zone);
    }
    Some(key)
}

/// Encodes a request: `nlmsghdr` without a sequence number or port, `nfgenmsg`, and the attributes.
fn message(kind: u16, flags: u16, attributes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(20 + attributes.len()).unwrap_or(u32::MAX).to_ne_bytes();
    let kind = kind.to_ne_bytes();
    let flags = (NLM_F_REQUEST | flags).to_ne_bytes();
    [length.as_slice(), &kind, &flags, &[0; 8], &[INET4, 0, 0, 0], attributes].concat()
}
