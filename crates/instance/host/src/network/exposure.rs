//! Tests whether the host's firewall lets an unknown address connect to a port.
//!
//! The connection comes from a temporary namespace, so it passes whichever firewall the host uses.

use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::os::fd::AsRawFd;
use std::time::Duration;

use futures::future::join_all;
use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth};
use rtnetlink::{Handle, LinkMessageBuilder, LinkUnspec, LinkVeth, RouteMessageBuilder};
use tokio::net::TcpStream;

use super::namespace;
use crate::NetworkError;
use crate::netns::{self, existing_index, netlink, remove_link, set_link};

/// The two ends of the link. Their block is neither private nor in use (RFC 7526), so no firewall should trust it.
const HOST: Ipv4Addr = Ipv4Addr::new(192, 88, 99, 1);
const CLIENT: Ipv4Addr = Ipv4Addr::new(192, 88, 99, 2);
/// Long enough for one retransmission, in case the new link drops the first packet.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Returns those of this host's `listeners` that accept a TCP connection from a public address.
///
/// # Errors
///
/// Returns an error if the namespace or its link cannot be created, for example without root.
pub async fn open_to_public(listeners: Vec<SocketAddrV4>) -> Result<Vec<SocketAddrV4>, NetworkError> {
    let namespace = namespace::temporary()?;
    let handle = netlink()?;
    let name = format!("probe{}", std::process::id());

    let peer = LinkUnspec::new_with_name(&name).setns_by_fd(namespace.as_raw_fd()).build();
    let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(name.clone())
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)));
    handle.link().add(pair.build()).execute().await.map_err(NetworkError::netlink("create a veth pair"))?;
    bring_up(&handle, &name, HOST).await?;

    let interface = name.clone();
    let open = netns::run_in_netns(namespace, move || connect(interface, listeners)).await;
    remove_link(&handle, &name).await?;
    open
}

async fn connect(interface: String, listeners: Vec<SocketAddrV4>) -> Result<Vec<SocketAddrV4>, NetworkError> {
    let handle = netlink()?;
    bring_up(&handle, &interface, CLIENT).await?;
    let route = RouteMessageBuilder::<Ipv4Addr>::new().gateway(HOST).build();
    handle.route().add(route).execute().await.map_err(NetworkError::netlink("add a default route"))?;

    let attempts = listeners.into_iter().map(async |listener| {
        let address = if listener.ip().is_unspecified() { HOST } else { *listener.ip() };
        let connected =
            tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((address, listener.port()))).await;
        matches!(connected, Ok(Ok(_))).then_some(listener)
    });
    Ok(join_all(attempts).await.into_iter().flatten().collect())
}

async fn bring_up(handle: &Handle, interface: &str, address: Ipv4Addr) -> Result<(), NetworkError> {
    let link = existing_index(handle, interface).await?;
    let added = handle.address().add(link, IpAddr::V4(address), 30).execute().await;
    added.map_err(NetworkError::netlink(format!("assign an address to {interface}")))?;
    set_link(handle, LinkUnspec::new_with_index(link).up()).await
}
