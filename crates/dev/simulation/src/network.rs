//! The simulated network: machine names, firewall rules and connections.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::task::{Context, Poll};

use barque_identity::Connection;
use futures::Stream;
use futures::future::BoxFuture;
use futures::stream;
use http::Uri;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

use crate::system;

/// Firewall rules by source machine and destination name. The value is whether established connections are
/// reset too.
static BLOCKED: Mutex<BTreeMap<(u64, String), bool>> = Mutex::new(BTreeMap::new());
/// Connection attempts by machine.
static OPENED: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());

/// Drops the connection attempts of one machine to another. The other direction still works.
pub(crate) fn block(from: u64, to: u64, resets: bool) {
    BLOCKED.lock().insert((from, name(to)), resets);
}

pub(crate) fn unblock(from: u64, to: u64) {
    BLOCKED.lock().remove(&(from, name(to)));
}

pub(crate) fn connections_opened_by(machine: u64) -> u64 {
    OPENED.lock().get(&machine).copied().unwrap_or_default()
}

/// Returns the host name of a machine.
pub(crate) fn name(id: u64) -> String {
    format!("machine-{id}")
}

/// Connects to a machine by name. A refused connection takes no virtual time, so a retry loop without backoff
/// stalls the simulation.
pub(crate) fn connect(to: Uri) -> BoxFuture<'static, io::Result<Connection>> {
    Box::pin(async move {
        let host = to.host().ok_or(io::ErrorKind::InvalidInput)?;
        let link = (system::machine().unwrap_or_default(), host.to_owned());
        *OPENED.lock().entry(link.0).or_default() += 1;
        if BLOCKED.lock().contains_key(&link) {
            return std::future::pending().await;
        }
        let socket = TcpStream::connect((host, to.port_u16().unwrap_or_default())).await?;
        let address = socket.peer_addr().ok();
        Ok(Connection::plain(Outbound { socket, link }, address))
    })
}

/// The client end of a connection, which a firewall rule can reset.
#[derive(Debug)]
struct Outbound {
    socket: TcpStream,
    link: (u64, String),
}

impl AsyncRead for Outbound {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buf)
    }
}

impl AsyncWrite for Outbound {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if BLOCKED.lock().get(&self.link) == Some(&true) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

/// Listens on a port of this machine.
pub(crate) async fn listen(
    port: u16,
) -> io::Result<impl Stream<Item = io::Result<Connection>> + Send + 'static> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
    Ok(stream::unfold(listener, |listener| async {
        let accepted = listener.accept().await;
        Some((accepted.map(|(socket, address)| Connection::plain(socket, Some(address))), listener))
    }))
}
