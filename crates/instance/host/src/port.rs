//! Connects to ports from inside a container's network namespace, so they need be neither routable nor
//! published.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use barque_runtime::METADATA_ADDR;
use tokio::net::TcpStream;

use crate::netns::{addresses, netlink, run_in_netns};

/// Timeout for connecting to a port. It is short because the connection is local.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects to a port in a network namespace that this process may enter.
pub async fn connect_in_netns(network: File, port: u16) -> io::Result<TcpStream> {
    // A socket stays in the namespace in which it was created, whichever thread uses it.
    let connect = move || async move { Ok(connect(port).await.and_then(TcpStream::into_std)) };
    TcpStream::from_std(run_in_netns(network, connect).await.map_err(io::Error::other)??)
}

/// Connects to a port in this thread's network namespace. Tries loopback first and then the other local
/// addresses, because a server may listen on only one of them.
///
/// # Errors
///
/// Returns the error from loopback, which is [`io::ErrorKind::ConnectionRefused`] if nothing is listening.
pub async fn connect(port: u16) -> io::Result<TcpStream> {
    let loopback_error = match connect_to(Ipv4Addr::LOCALHOST.into(), port).await {
        Err(loopback_error) => loopback_error,
        connected => return connected,
    };
    let local_addresses = async { addresses(&netlink()?).await }.await.unwrap_or_default();
    let local_addresses =
        local_addresses.into_iter().filter(|address| !address.is_loopback() && address != METADATA_ADDR.ip());
    for address in std::iter::once(Ipv6Addr::LOCALHOST.into()).chain(local_addresses.map(IpAddr::V4)) {
        if let Ok(connected) = connect_to(address, port).await {
            return Ok(connected);
        }
    }
    Err(loopback_error)
}

async fn connect_to(address: IpAddr, port: u16) -> io::Result<TcpStream> {
    let connecting = TcpStream::connect(SocketAddr::new(address, port));
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await??;
    // Leave batching to the two endpoints.
    connected.set_nodelay(true)?;
    Ok(connected)
}
