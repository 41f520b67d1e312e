//! Brings questions for other names to the resolvers of this machine, and their answers back: bytes as they are, so that every kind
//! of question works.

use barque_runtime::resolv_conf;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// How long a resolver may take before the next one is asked. Programs give up after five seconds, as a rule.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Longest answer in one packet.
const PACKET_BYTES_MAX: usize = 65_535;

/// Those that this machine itself asks.
async fn resolvers() -> Vec<SocketAddr> {
    let resolv = tokio::fs::read_to_string("/etc/resolv.conf").await.unwrap_or_default();
    resolv_conf::servers(&resolv).into_iter().map(|server| SocketAddr::new(server, 53)).collect()
}

/// How a question came, and goes on.
#[derive(Debug, Clone, Copy)]
pub(super) enum Way {
    Udp,
    Tcp,
}

/// The answer of the first resolver of this machine that gives one.
pub(super) async fn ask(question: &[u8], way: Way) -> Option<Vec<u8>> {
    ask_each(resolvers().await, question, way).await
}

async fn ask_each(resolvers: Vec<SocketAddr>, question: &[u8], way: Way) -> Option<Vec<u8>> {
    for resolver in resolvers {
        let asked = async {
            match way {
                Way::Udp => ask_by_udp(resolver, question).await,
                Way::Tcp => ask_by_tcp(resolver, question).await,
            }
        };
        match tokio::time::timeout(TIMEOUT, asked).await {
            Ok(Ok(answer)) => return Some(answer),
            Ok(Err(error)) => tracing::debug!(%resolver, %error, "a resolver cannot be asked"),
            Err(_) => tracing::debug!(%resolver, "a resolver does not answer"),
        }
    }
    None
}

async fn ask_by_udp(resolver: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let any = if resolver.is_ipv4() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED)
    } else {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED)
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    // From now on only its packets come in.
    socket.connect(resolver).await?;
    socket.send(question).await?;
    let mut answer = vec![0; PACKET_BYTES_MAX];
    loop {
        let length = socket.recv(&mut answer).await?;
        // Both begin with the number of the question.
        if answer.get(..2) == question.get(..2) && length >= 2 {
            answer.truncate(length);
            return Ok(answer);
        }
    }
}

async fn ask_by_tcp(resolver: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(resolver).await?;
    write_message(&mut stream, question).await?;
    read_message(&mut stream).await
}

/// Over TCP the length stands before a message.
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

    /// Two addresses of this machine: nobody is at the first.
    async fn resolvers() -> (Vec<SocketAddr>, UdpSocket, TcpListener) {
        let gone = UdpSocket::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap();
        (vec![gone, address], UdpSocket::bind(address).await.unwrap(), tcp)
    }

    #[tokio::test]
    async fn bytes_go_to_the_first_resolver_that_answers_and_come_back_as_they_are() {
        let (addresses, udp, tcp) = resolvers().await;
        let (question, answer) = (*b"\x12\x34 who?", *b"\x12\x34 me");
        let answering = async {
            let mut asked = [0; 64];
            let (length, from) = udp.recv_from(&mut asked).await.unwrap();
            assert_eq!(asked[..length], question);
            udp.send_to(b"\x00\x01 an answer to something else", from).await.unwrap();
            udp.send_to(&answer, from).await.unwrap();
        };
        let (said, ()) = tokio::join!(ask_each(addresses.clone(), &question, Way::Udp), answering);
        assert_eq!(said.as_deref(), Some(&answer[..]));

        let answering = async {
            let (mut stream, _) = tcp.accept().await.unwrap();
            assert_eq!(read_message(&mut stream).await.unwrap(), question);
            write_message(&mut stream, &answer).await.unwrap();
        };
        let (said, ()) = tokio::join!(ask_each(addresses, &question, Way::Tcp), answering);
        assert_eq!(said.as_deref(), Some(&answer[..]));
    }

    #[tokio::test]
    async fn without_a_resolver_there_is_no_answer() {
        let (addresses, ..) = resolvers().await;
        assert_eq!(ask_each(addresses[..1].to_vec(), b"\x12\x34", Way::Udp).await, None);
        assert_eq!(ask_each(Vec::new(), b"\x12\x34", Way::Tcp).await, None);
    }
}
