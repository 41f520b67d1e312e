//! Sockets to destinations, by the addresses that Docker's options have: `tcp://host:port`, `udp://host:port`, `unix://path`,
//! `unixgram://path`.

use crate::error::LogDriverError;
use crate::options::wrong;
use rustix::fs::{FileType, Mode, OFlags};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket, UnixDatagram, UnixStream};

/// Where something listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    Tcp(String),
    Udp(String),
    Unix(String),
    UnixDatagram(String),
}

impl Address {
    /// Reads the value of the option `name`.
    pub(crate) fn parse(name: &str, value: &str, port_default: u16) -> Result<Self, LogDriverError> {
        let (scheme, place) = value.split_once("://").ok_or_else(|| wrong(name, value))?;
        let with_port = || {
            let has_port = place.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
            if has_port { place.to_owned() } else { format!("{place}:{port_default}") }
        };
        match scheme {
            _ if place.is_empty() => Err(wrong(name, value)),
            "tcp" => Ok(Self::Tcp(with_port())),
            "udp" => Ok(Self::Udp(with_port())),
            "unix" => Ok(Self::Unix(place.to_owned())),
            "unixgram" => Ok(Self::UnixDatagram(place.to_owned())),
            _ => Err(wrong(name, value)),
        }
    }

    /// Whether messages stay apart by themselves.
    pub(crate) const fn is_datagram(&self) -> bool {
        matches!(self, Self::Udp(_) | Self::UnixDatagram(_))
    }
}

/// A socket that is connected when it is first needed, and anew after a failure.
pub(crate) struct Socket {
    pub(crate) address: Address,
    connected: Option<Connected>,
}

enum Connected {
    Tcp(TcpStream),
    Udp(UdpSocket),
    Unix(UnixStream),
    UnixDatagram(UnixDatagram),
}

impl Socket {
    pub(crate) const fn new(address: Address) -> Self {
        Self { address, connected: None }
    }

    pub(crate) async fn connect(&mut self) -> Result<(), LogDriverError> {
        if self.connected.as_ref().is_some_and(Connected::is_closed) {
            self.connected = None;
        }
        if self.connected.is_none() {
            self.connected = Some(Connected::to(&self.address).await.map_err(|error| self.failed(&error))?);
        }
        Ok(())
    }

    /// Sends bytes: with a datagram socket, one datagram.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Result<(), LogDriverError> {
        self.connect().await?;
        let Some(connected) = &mut self.connected else { return Ok(()) };
        let sent = match connected {
            Connected::Tcp(stream) => stream.write_all(bytes).await,
            Connected::Unix(stream) => stream.write_all(bytes).await,
            Connected::Udp(socket) => socket.send(bytes).await.map(drop),
            Connected::UnixDatagram(socket) => socket.send(bytes).await.map(drop),
        };
        sent.map_err(|error| self.failed(&error))
    }

    /// Some bytes of an answer.
    pub(crate) async fn receive(&mut self, buffer: &mut [u8]) -> Result<usize, LogDriverError> {
        let received = match &mut self.connected {
            Some(Connected::Tcp(stream)) => stream.read(buffer).await,
            Some(Connected::Unix(stream)) => stream.read(buffer).await,
            Some(Connected::Udp(socket)) => socket.recv(buffer).await,
            Some(Connected::UnixDatagram(socket)) => socket.recv(buffer).await,
            None => Err(io::ErrorKind::NotConnected.into()),
        };
        match received {
            Ok(0) => Err(self.failed(&io::ErrorKind::UnexpectedEof.into())),
            Ok(read) => Ok(read),
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn failed(&mut self, error: &io::Error) -> LogDriverError {
        self.connected = None;
        let (Address::Tcp(place) | Address::Udp(place) | Address::Unix(place) | Address::UnixDatagram(place)) =
            &self.address;
        LogDriverError::Unavailable(format!("{place}: {error}"))
    }
}

impl Connected {
    async fn to(address: &Address) -> io::Result<Self> {
        match address {
            Address::Tcp(place) => TcpStream::connect(place).await.map(Self::Tcp),
            Address::Udp(place) => {
                let target = tokio::net::lookup_host(place).await?.next().ok_or(io::ErrorKind::NotFound)?;
                let any = if target.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
                let socket = UdpSocket::bind(any).await?;
                socket.connect(target).await?;
                Ok(Self::Udp(socket))
            }
            Address::Unix(place) => connect_unix(Path::new(place)).await.map(Self::Unix),
            Address::UnixDatagram(place) => {
                let socket = UnixDatagram::unbound()?;
                socket.connect(place)?;
                Ok(Self::UnixDatagram(socket))
            }
        }
    }

    /// A stream whose other end has gone takes one more write as if nothing were; it is found out before that.
    fn is_closed(&self) -> bool {
        let mut byte = [0];
        match self {
            Self::Tcp(stream) => matches!(stream.try_read(&mut byte), Ok(0)),
            Self::Unix(stream) => matches!(stream.try_read(&mut byte), Ok(0)),
            Self::Udp(_) | Self::UnixDatagram(_) => false,
        }
    }
}

/// Connects to the socket of that name. A link is followed only if it lies where not everybody may write: a log router that puts one
/// in the place of its socket could else have the agent, which is root, speak to any other.
async fn connect_unix(place: &Path) -> io::Result<UnixStream> {
    let found = rustix::fs::open(place, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
    if FileType::from_raw_mode(rustix::fs::fstat(&found)?.st_mode) != FileType::Symlink {
        // By what was looked at, whatever has the name by now.
        return UnixStream::connect(format!("/proc/self/fd/{}", found.as_raw_fd())).await;
    }
    let dir = place.parent().unwrap_or(Path::new("/"));
    if dir.metadata()?.permissions().mode() & 0o002 != 0 {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "it is a link that anybody may have put there",
        ));
    }
    UnixStream::connect(place).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, Permissions};
    use tokio::net::UnixListener;

    #[tokio::test]
    async fn a_link_is_followed_only_where_not_everybody_may_write() {
        let dir = tempfile::tempdir().unwrap();
        let (socket, link) = (dir.path().join("socket"), dir.path().join("link"));
        let _listener = UnixListener::bind(&socket).unwrap();
        std::os::unix::fs::symlink(&socket, &link).unwrap();
        for (mode, follows) in [(0o755, true), (0o777, false)] {
            fs::set_permissions(dir.path(), Permissions::from_mode(mode)).unwrap();
            assert!(connect_unix(&socket).await.is_ok());
            assert_eq!(connect_unix(&link).await.is_ok(), follows, "{mode:o}");
        }
    }
}
