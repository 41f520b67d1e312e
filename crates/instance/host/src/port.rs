//! Connections to ports in a container's own network: no packet has to find a way there, and none needs to be published.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use barque_runtime::DOOR;
use tokio::net::TcpStream;

use crate::netns::{addresses, netlink, within};

/// How long a port may take to accept a connection: nothing is far away there.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects to a port in a network that this process may enter.
pub async fn connect_within(network: File, port: u16) -> io::Result<TcpStream> {
    // The socket stays in the network that it was made in, whoever has it.
    let connect = move || async move { Ok(connect(port).await.and_then(TcpStream::into_std)) };
    TcpStream::from_std(within(network, connect).await.map_err(io::Error::other)??)
}

/// Connects to a port in the network of this thread: on its loopback, or else at one of its addresses, for a server may listen there
/// alone.
///
/// # Errors
/// What the loopback says: [`io::ErrorKind::ConnectionRefused`] if nobody listens.
pub async fn connect(port: u16) -> io::Result<TcpStream> {
    let refusal = match connect_to(Ipv4Addr::LOCALHOST.into(), port).await {
        Err(refusal) => refusal,
        connected => return connected,
    };
    let own = async { addresses(&netlink()?).await }.await.unwrap_or_default();
    let own = own.into_iter().filter(|address| !address.is_loopback() && address != DOOR.ip());
    for address in std::iter::once(Ipv6Addr::LOCALHOST.into()).chain(own.map(IpAddr::V4)) {
        if let Ok(connected) = connect_to(address, port).await {
            return Ok(connected);
        }
    }
    Err(refusal)
}

async fn connect_to(address: IpAddr, port: u16) -> io::Result<TcpStream> {
    let connecting = TcpStream::connect(SocketAddr::new(address, port));
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await??;
    // What belongs together is for both ends to say.
    connected.set_nodelay(true)?;
    Ok(connected)
}
