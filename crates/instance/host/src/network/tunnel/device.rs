//! Configures the WireGuard interface in this thread's namespace through generic netlink.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use barque_runtime::WireGuardKey;
use netlink_bindings::builtin::Nlmsghdr;
use netlink_bindings::nlctrl;
use netlink_bindings::traits::NetlinkRequest;
use netlink_bindings::wireguard::{Request, Wgdevice, WgpeerFlags};
use nix::sys::socket::{AddressFamily, SockProtocol};

use super::{INTERFACE, PORT};
use crate::network::raw_netlink::{self, ACKNOWLEDGE};

/// `GENL_ID_CTRL`, the family that resolves the names of the others.
const CONTROLLER: u16 = 0x10;
const NLM_F_REQUEST: u16 = 1;
/// Maximum number of peers per message, because attributes are limited to 64 KiB.
const PEERS_MAX: usize = 256;

/// Sets the private key and the port. Existing sessions continue if they do not change.
pub(super) fn set_key(private_key: &[u8; 32]) -> io::Result<()> {
    let mut request = Request::new().op_set_device_do();
    request
        .encode()
        .push_ifname_bytes(INTERFACE.as_bytes())
        .push_private_key(private_key)
        .push_listen_port(PORT);
    call(family()?, &request).map(drop)
}

pub(super) fn public_key() -> io::Result<WireGuardKey> {
    let replies = describe()?;
    let key = replies.first().and_then(|reply| Wgdevice::new(reply).get_public_key().ok()?.try_into().ok());
    key.ok_or_else(|| io::Error::other("the kernel returned no public key"))
}

/// Makes `desired` the only peers, each allowed to send from its own address. Unchanged peers keep their sessions.
pub(super) fn set_peers(desired: &BTreeMap<Ipv4Addr, WireGuardKey>) -> io::Result<()> {
    let mut current = BTreeSet::new();
    for reply in describe()? {
        current.extend(Wgdevice::new(&reply).get_peers().into_iter().flatten().filter_map(|peer| {
            let mut allowed = peer.get_allowedips().into_iter().flatten();
            let address = allowed.next().and_then(|allowed| allowed.get_ipaddr().ok());
            Some((WireGuardKey::try_from(peer.get_public_key().ok()?).ok()?, address))
        }));
    }
    let desired: BTreeSet<_> = desired.iter().map(|(host, key)| (*key, Some(IpAddr::V4(*host)))).collect();

    let removed = current.difference(&desired).map(|(key, _)| (*key, None));
    let changes: Vec<_> = removed.chain(desired.difference(&current).copied()).collect();
    for batch in changes.chunks(PEERS_MAX) {
        call(family()?, &change_peers(batch))?;
    }
    Ok(())
}

/// Returns a request that adds the peers that have an address, and removes the others.
fn change_peers(changes: &[(WireGuardKey, Option<IpAddr>)]) -> impl NetlinkRequest {
    let mut request = Request::new().op_set_device_do();
    let mut peers = request.encode().push_ifname_bytes(INTERFACE.as_bytes()).array_peers();
    for (key, address) in changes {
        let peer = peers.entry_nested().push_public_key(key);
        let peer = match *address {
            None => peer.push_flags(WgpeerFlags::RemoveMe as u32),
            Some(address) => {
                let allowed =
                    peer.push_endpoint(SocketAddr::new(address, PORT)).array_allowedips().entry_nested();
                let allowed =
                    allowed.push_family(AddressFamily::Inet as u16).push_ipaddr(address).push_cidr_mask(32);
                allowed.end_nested().end_array()
            }
        };
        peers = peer.end_nested();
    }
    drop(peers);
    request
}

/// Returns the attributes of the interface. A long list of peers continues in further replies.
fn describe() -> io::Result<Vec<Vec<u8>>> {
    let mut request = Request::new().op_get_device_dump();
    request.encode().push_ifname_bytes(INTERFACE.as_bytes());
    call(family()?, &request)
}

/// Returns the ID that the kernel has assigned to WireGuard's family.
fn family() -> io::Result<u16> {
    let mut request = nlctrl::Request::new().op_getfamily_do();
    request.encode().push_family_name(c"wireguard");

    let replies = call(CONTROLLER, &request)?;
    let id = replies.first().and_then(|reply| nlctrl::CtrlAttrs::new(reply).get_family_id().ok());
    id.ok_or_else(|| io::Error::other("the kernel returned no ID for WireGuard"))
}

/// Sends a request and returns the attributes of each reply.
fn call(family: u16, request: &impl NetlinkRequest) -> io::Result<Vec<Vec<u8>>> {
    let len = u32::try_from(size_of::<Nlmsghdr>() + request.payload().len()).map_err(io::Error::other)?;
    let flags = request.flags() | NLM_F_REQUEST | ACKNOWLEDGE;
    let header = Nlmsghdr { len, r#type: family, flags, seq: 0, pid: 0 };
    let message = [header.as_slice(), request.payload()].concat();

    let socket = raw_netlink::send_messages(SockProtocol::NetlinkGeneric, &message)?;
    let mut replies = Vec::new();
    raw_netlink::receive(&socket, |reply| replies.push(reply.to_vec()))?;
    Ok(replies)
}
