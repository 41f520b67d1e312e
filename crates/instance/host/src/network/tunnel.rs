//! Carries the overlay's VXLAN packets through one WireGuard interface.
//!
//! A routing rule selects the packets by their destination port, so no address changes and control traffic stays
//! outside. The rule's table ends in an unreachable route, and the firewall drops VXLAN on all other interfaces. A
//! packet therefore leaves encrypted or not at all. The kernel keeps all of this while the agent is down.

mod device;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use barque_runtime::WireGuardKey;
use futures::TryStreamExt;
use ipnet::Ipv4Net;
use rtnetlink::packet_route::IpProtocol;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::link::LinkAttribute;
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use rtnetlink::packet_route::rule::{RuleAction, RuleAttribute, RulePortRange};
use rtnetlink::{Handle, LinkUnspec, LinkWireguard, RouteMessageBuilder};
use tempfile::NamedTempFile;

use super::overlay;
use crate::NetworkError;
use crate::netns::{
    self, LOOPBACK, existing_index, ignore_exists, link_index, netlink, remove_link, set_link,
};

/// The UDP port of WireGuard on every host.
pub const PORT: u16 = 7060;
pub(super) const INTERFACE: &str = "wg-barque";
/// The ID of the routing table, and the priority of the rule that selects it.
const TABLE: u32 = 17_790;
/// The metric of the route of [`confine`], which also identifies it. All other routes take precedence.
const CONFINING_METRIC: u32 = u32::MAX - TABLE;
/// The interface accepts the largest VXLAN packet. WireGuard's own packets may be fragmented, so they pass any path.
const MTU_BYTES: u32 = 1500;
/// The outer IP, UDP and WireGuard headers, and the authentication tag.
const OVERHEAD_BYTES: u32 = 60;
/// WireGuard pads its payload to a multiple of this.
const PADDING_BYTES: u32 = 16;
/// The file in the state directory that holds the private key, for all agents of the host, until it reboots.
const KEY_FILE: &str = "wireguard-key";

/// The key pair of this host.
#[cfg_attr(test, derive(Default))]
pub(super) struct Tunnel {
    private_key: [u8; 32],
    pub(super) public_key: WireGuardKey,
}

impl std::fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tunnel").field("public_key", &self.public_key).finish_non_exhaustive()
    }
}

/// Checks that the kernel has WireGuard.
///
/// # Errors
///
/// Returns the kernel's reason, which is also a lack of `CAP_NET_ADMIN`.
pub async fn probe() -> Result<(), NetworkError> {
    public_key_of(rand::random()).await.map(drop)
}

/// Lets the kernel derive a public key, on an interface in a temporary namespace.
async fn public_key_of(private_key: [u8; 32]) -> Result<WireGuardKey, NetworkError> {
    netns::run_in_netns(super::namespace::temporary()?, move || async move {
        create_interface(&netlink()?).await?;
        device::set_key(&private_key).and_then(|()| device::public_key()).map_err(NetworkError::WireGuard)
    })
    .await
}

impl Tunnel {
    /// Loads the host's private key from the directory `state`, or generates it.
    pub(super) async fn open(state: &Path) -> Result<Self, NetworkError> {
        probe().await?;

        let path = state.join(KEY_FILE);
        let private_key = load_or_generate_key(state, &path).map_err(NetworkError::write_state(&path))?;
        Ok(Self { private_key, public_key: public_key_of(private_key).await? })
    }

    /// Creates or repairs the tunnel to the hosts in `keys`, which include this one. Returns the largest MTU with
    /// which the packets of tasks need no fragmentation on this host's link.
    pub(super) async fn configure(
        &self,
        keys: &BTreeMap<Ipv4Addr, WireGuardKey>,
    ) -> Result<u32, NetworkError> {
        let handle = netlink()?;
        create_interface(&handle).await?;
        let link = existing_index(&handle, INTERFACE).await?;

        let (own, peers): (BTreeMap<_, _>, BTreeMap<_, _>) =
            keys.iter().map(|(host, key)| (*host, *key)).partition(|(_, key)| *key == self.public_key);
        let own = own.into_keys().next();
        let private_key = self.private_key;
        let update = move || device::set_key(&private_key).and_then(|()| device::set_peers(&peers));
        tokio::task::spawn_blocking(update).await?.map_err(NetworkError::WireGuard)?;

        // Replies to a peer's address leave through another interface, which strict filtering would reject.
        let filter = Path::new("/proc/sys/net/ipv4/conf").join(INTERFACE).join("rp_filter");
        fs::write(&filter, "2").map_err(NetworkError::write_state(&filter))?;
        let link_mtu_bytes = assign_address(&handle, link, own).await?.unwrap_or(MTU_BYTES);
        set_link(&handle, LinkUnspec::new_with_index(link).up()).await?;

        let route = RouteMessageBuilder::<Ipv4Addr>::new().table_id(TABLE).output_interface(link);
        ignore_exists(handle.route().add(route.scope(RouteScope::Link).build()).execute().await)
            .map_err(NetworkError::netlink("add the route into the WireGuard interface"))?;
        Ok(task_mtu_bytes(link_mtu_bytes))
    }
}

/// Keeps packets for the tasks in `range` off the host's default route while no other route leads to them. `None` ends
/// that.
pub(super) async fn confine(handle: &Handle, range: Option<Ipv4Net>) -> Result<(), NetworkError> {
    let failed = || NetworkError::netlink("keep the addresses of tasks off the default route");
    let query = RouteMessageBuilder::<Ipv4Addr>::new().build();
    let routes: Vec<_> = handle.route().get(query).execute().try_collect().await.map_err(failed())?;

    let is_wanted = |route: &RouteMessage| {
        range.is_some_and(|range| {
            route.header.destination_prefix_length == range.prefix_len()
                && route
                    .attributes
                    .contains(&RouteAttribute::Destination(RouteAddress::Inet(range.network())))
        })
    };
    let ours = routes
        .into_iter()
        .filter(|route| route.attributes.contains(&RouteAttribute::Priority(CONFINING_METRIC)));
    for route in ours.filter(|route| !is_wanted(route)) {
        handle.route().del(route).execute().await.map_err(failed())?;
    }

    let Some(range) = range else { return Ok(()) };
    let route =
        RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(range.network(), range.prefix_len());
    let route = route.kind(RouteType::Unreachable).priority(CONFINING_METRIC);
    ignore_exists(handle.route().add(route.build()).execute().await).map_err(failed())
}

/// Removes the tunnel, if there is one.
pub(super) async fn remove(handle: &Handle) -> Result<(), NetworkError> {
    // The unreachable route has no effect without the rule.
    netns::remove_routing_rules(handle, TABLE).await?;
    let _ = handle.route().del(unreachable_route()).execute().await;
    confine(handle, None).await?;
    remove_link(handle, INTERFACE).await
}

fn task_mtu_bytes(link_mtu_bytes: u32) -> u32 {
    let payload_bytes = link_mtu_bytes.saturating_sub(OVERHEAD_BYTES) / PADDING_BYTES * PADDING_BYTES;
    payload_bytes.saturating_sub(overlay::OVERHEAD_BYTES).min(overlay::MTU_BYTES)
}

fn load_or_generate_key(state: &Path, path: &Path) -> io::Result<[u8; 32]> {
    fs::create_dir_all(state)?;
    // Only its owner can read a temporary file.
    let mut file = NamedTempFile::new_in(state)?;
    file.write_all(&rand::random::<[u8; 32]>())?;
    match file.persist_noclobber(path) {
        Err(failed) if failed.error.kind() != ErrorKind::AlreadyExists => return Err(failed.error),
        Ok(_) | Err(_) => {}
    }

    fs::read(path)?.try_into().map_err(|_| io::Error::other("the file does not hold a key; delete it"))
}

async fn create_interface(handle: &Handle) -> Result<(), NetworkError> {
    if link_index(handle, INTERFACE).await?.is_some() {
        return Ok(());
    }
    let link = LinkWireguard::new(INTERFACE).mtu(MTU_BYTES).build();
    ignore_exists(handle.link().add(link).execute().await)
        .map_err(NetworkError::netlink("create a WireGuard interface"))
}

fn unreachable_route() -> RouteMessage {
    RouteMessageBuilder::<Ipv4Addr>::new()
        .table_id(TABLE)
        .kind(RouteType::Unreachable)
        .priority(u32::MAX)
        .build()
}

/// Sends this host's VXLAN packets to the table, which drops them unless the tunnel has a route for them.
pub(super) async fn add_rule(handle: &Handle) -> Result<(), NetworkError> {
    let failed = || NetworkError::netlink("add the routing rule for WireGuard");
    ignore_exists(handle.route().add(unreachable_route()).execute().await).map_err(failed())?;

    let mut rule = handle.rule().add().v4().input_interface(LOOPBACK);
    rule.message_mut().attributes.extend([
        RuleAttribute::IpProtocol(IpProtocol::Udp),
        RuleAttribute::DestinationPortRange(RulePortRange { start: overlay::PORT, end: overlay::PORT }),
        // systemd-networkd deletes the rules of other programs, but not those of the kernel.
        RuleAttribute::Protocol(RouteProtocol::Kernel),
    ]);
    ignore_exists(rule.table_id(TABLE).action(RuleAction::ToTable).priority(TABLE).execute().await)
        .map_err(failed())
}

/// Makes `own`, the registered address, the only address of the interface. Peers accept no other source, and behind
/// NAT no other interface has it. Returns the MTU of another interface that does.
async fn assign_address(
    handle: &Handle,
    link: u32,
    own: Option<Ipv4Addr>,
) -> Result<Option<u32>, NetworkError> {
    let failed = || NetworkError::netlink(format!("assign an address to {INTERFACE}"));
    let addresses: Vec<_> = handle.address().get().execute().try_collect().await.map_err(failed())?;

    let mut underlay = None;
    for address in addresses {
        let is_own =
            own.is_some_and(|own| address.attributes.contains(&AddressAttribute::Local(IpAddr::V4(own))));
        if address.header.index == link && !is_own {
            handle.address().del(address).execute().await.map_err(failed())?;
        } else if address.header.index != link && is_own {
            underlay = Some(address.header.index);
        }
    }
    if let Some(own) = own {
        ignore_exists(handle.address().add(link, IpAddr::V4(own), 32).execute().await).map_err(failed())?;
    }

    let Some(underlay) = underlay else { return Ok(None) };
    let underlay = handle.link().get().match_index(underlay).execute().try_next().await.map_err(failed())?;
    let mut attributes = underlay.into_iter().flat_map(|link| link.attributes);
    Ok(attributes
        .find_map(|attribute| if let LinkAttribute::Mtu(bytes) = attribute { Some(bytes) } else { None }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_mtu_leaves_room_for_both_encapsulations() {
        assert_eq!([1280, 1500, 9000].map(task_mtu_bytes), [1166, 1390, 1450]);
    }

    #[test]
    fn agents_of_a_host_share_a_private_key() {
        use std::os::unix::fs::PermissionsExt;

        let state = tempfile::tempdir().unwrap();
        let path = state.path().join(KEY_FILE);
        let first = load_or_generate_key(state.path(), &path).unwrap();

        assert_eq!(load_or_generate_key(state.path(), &path).unwrap(), first);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o077, 0);
    }
}
