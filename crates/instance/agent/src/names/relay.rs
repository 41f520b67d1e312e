//! Forwards queries for other names to the host's resolvers. Messages are relayed as raw bytes, so every
//! query type works.

use barque_runtime::resolv_conf;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// Timeout per resolver before the next one is tried. DNS clients typically time out after five seconds.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of a UDP response, in bytes.
const PACKET_BYTES_MAX: usize = 65_535;

/// Returns the host's configured resolvers.
async fn resolvers() -> Vec<SocketAddr> {
    let resolv = tokio::fs::read_to_string("/etc/resolv.conf").await.unwrap_or_default();
    resolv_conf::servers(&resolv).into_iter().map(|server| SocketAddr::new(server, 53)).collect()
}

/// The transport on which a query arrived and is forwarded.
#[derive(Debug, Clone, Copy)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

/// Returns the response of the first host resolver that responds.
pub(super) async fn forward(query: &[u8], transport: Transport) -> Option<Vec<u8>> {
    query_resolvers(resolvers().await, query, transport).await
}

async fn query_resolvers(resolvers: Vec<SocketAddr>, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
    for resolver in resolvers {
        let exchange = async {
            match transport {
                Transport::Udp => query_udp(resolver, query).await,
                Transport::Tcp => query_tcp(resolver, query).await,
            }
        };
        match tokio::time::timeout(TIMEOUT, exchange).await {
            Ok(Ok(response)) => return Some(response),
            Ok(Err(error)) => tracing::debug!(%resolver, %error, "failed to query resolver"),
            Err(_) => tracing::debug!(%resolver, "resolver timed out"),
        }
    }
    None
}

async fn query_udp(resolver: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any = if resolver.is_ipv4() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED)
    } else {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED)
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    // After connecting, only the resolver's packets are received.
    socket.connect(resolver).await?;
    socket.send(query).await?;
    let mut response = vec![0; PACKET_BYTES_MAX];
    loop {
        let length = socket.recv(&mut response).await?;
        // Both messages start with the query ID.
        if response.get(..2) == query.get(..2) && length >= 2 {
            response.truncate(length);
            return Ok(response);
        }
    }
}

async fn query_tcp(resolver: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(resolver).await?;
    write_message(&mut stream, query).await?;
    read_message(&mut stream).await
}

/// Reads a length-prefixed DNS message from a TCP stream.
pub(super) async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

pub(super) async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat()).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// Returns two local resolver addresses and the sockets of the second. Nothing listens on the first.
    async fn resolvers() -> (Vec<SocketAddr>, UdpSocket, TcpListener) {
        let closed = UdpSocket::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap();
        (vec![closed, address], UdpSocket::bind(address).await.unwrap(), tcp)
    }

    #[tokio::test]
    async fn relays_raw_bytes_via_first_responding_resolver() {
        let (addresses, udp, tcp) = resolvers().await;
        let query = *b"\x12\x34 who?";
        let response = *b"\x12\x34 me";
        let server = async {
            let mut received = [0; 64];
            let (length, from) = udp.recv_from(&mut received).await.unwrap();
            assert_eq!(received[..length], query);
            udp.send_to(b"\x00\x01 an answer to something else", from).await.unwrap();
            udp.send_to(&response, from).await.unwrap();
        };
        let (actual, ()) = tokio::join!(query_resolvers(addresses.clone(), &query, Transport::Udp), server);
        assert_eq!(actual.as_deref(), Some(&response[..]));

        let server = async {
            let (mut stream, _) = tcp.accept().await.unwrap();
            assert_eq!(read_message(&mut stream).await.unwrap(), query);
            write_message(&mut stream, &response).await.unwrap();
        };
        let (actual, ()) = tokio::join!(query_resolvers(addresses, &query, Transport::Tcp), server);
        assert_eq!(actual.as_deref(), Some(&response[..]));
    }

    #[tokio::test]
    async fn returns_none_without_resolver() {
        let (addresses, ..) = resolvers().await;
        assert_eq!(query_resolvers(addresses[..1].to_vec(), b"\x12\x34", Transport::Udp).await, None);
        assert_eq!(query_resolvers(Vec::new(), b"\x12\x34", Transport::Tcp).await, None);
    }
}
