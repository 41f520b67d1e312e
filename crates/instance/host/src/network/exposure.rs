//! Tests whether the host's firewall lets an unknown address connect to a port.
//!
//! The connection comes from a temporary namespace, so it passes whichever firewall the host uses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::time::Duration;

use futures::future::join_all;
use rtnetlink::packet_route::address::AddressHeaderFlags;
use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth};
use rtnetlink::{Handle, LinkMessageBuilder, LinkUnspec, LinkVeth, RouteMessageBuilder};
use tokio::net::TcpStream;

use super::namespace;
use crate::NetworkError;
use crate::netns::{self, existing_index, netlink, remove_link, set_link};

/// The addresses of the host and the client. The block is neither private nor in use (RFC 7526), so no firewall should
/// trust it.
const IPV4: [Ipv4Addr; 2] = [Ipv4Addr::new(192, 88, 99, 1), Ipv4Addr::new(192, 88, 99, 2)];
/// Like [`IPV4`], from the block for benchmarks (RFC 5180).
const IPV6: [Ipv6Addr; 2] =
    [Ipv6Addr::new(0x2001, 2, 0, 0, 0, 0, 0, 1), Ipv6Addr::new(0x2001, 2, 0, 0, 0, 0, 0, 2)];
/// The index of the host's end of the link in [`IPV4`] and [`IPV6`].
const HOST: usize = 0;
/// The index of the other end.
const CLIENT: usize = 1;
/// Long enough for one retransmission, in case the new link drops the first packet.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Returns those of this host's `listeners` that accept a TCP connection from a public address.
///
/// # Errors
///
/// Returns an error if the namespace or its link cannot be created, for example without root.
pub async fn open_to_public(listeners: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, NetworkError> {
    let namespace = namespace::temporary()?;
    let handle = netlink()?;
    let name = format!("probe{}", std::process::id());

    let peer = LinkUnspec::new_with_name(&name).setns_by_fd(namespace.as_raw_fd()).build();
    let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(name.clone())
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)));
    handle.link().add(pair.build()).execute().await.map_err(NetworkError::netlink("create a veth pair"))?;
    bring_up(&handle, &name, HOST, &listeners).await?;

    let interface = name.clone();
    let open = netns::run_in_netns(namespace, move || connect(interface, listeners)).await;
    remove_link(&handle, &name).await?;
    open
}

async fn connect(interface: String, listeners: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, NetworkError> {
    let handle = netlink()?;
    bring_up(&handle, &interface, CLIENT, &listeners).await?;

    let failed = || NetworkError::netlink("add a default route");
    let route = RouteMessageBuilder::<Ipv4Addr>::new().gateway(IPV4[HOST]).build();
    handle.route().add(route).execute().await.map_err(failed())?;
    if listeners.iter().any(SocketAddr::is_ipv6) {
        let route = RouteMessageBuilder::<Ipv6Addr>::new().gateway(IPV6[HOST]).build();
        handle.route().add(route).execute().await.map_err(failed())?;
    }

    let attempts = listeners.into_iter().map(async |listener| {
        let address = match listener.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => IPV4[HOST].into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => IPV6[HOST].into(),
            address @ (IpAddr::V4(_) | IpAddr::V6(_)) => address,
        };
        let connected =
            tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((address, listener.port()))).await;
        matches!(connected, Ok(Ok(_))).then_some(listener)
    });
    Ok(join_all(attempts).await.into_iter().flatten().collect())
}

/// Configures one `end` of the link. It gets an IPv6 address only if a listener has one, because a host may lack IPv6.
async fn bring_up(
    handle: &Handle,
    interface: &str,
    end: usize,
    listeners: &[SocketAddr],
) -> Result<(), NetworkError> {
    let failed = || NetworkError::netlink(format!("assign an address to {interface}"));
    let link = existing_index(handle, interface).await?;
    handle.address().add(link, IPV4[end].into(), 30).execute().await.map_err(failed())?;

    if listeners.iter().any(SocketAddr::is_ipv6) {
        // The detection of duplicates would keep the address unusable for longer than the test lasts.
        let mut request = handle.address().add(link, IPV6[end].into(), 126);
        request.message_mut().header.flags = AddressHeaderFlags::Nodad;
        request.execute().await.map_err(failed())?;
    }
    set_link(handle, LinkUnspec::new_with_index(link).up()).await
}
