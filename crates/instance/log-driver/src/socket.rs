//! Sockets for the address formats in Docker's log options: `tcp://host:port`, `udp://host:port`,
//! `unix://path` and `unixgram://path`.

use crate::access::Access;
use crate::error::LogDriverError;
use crate::options::invalid_value;
use barque_outbound::AddressPolicy;
use rustix::fs::{FileType, Mode, OFlags};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket, UnixDatagram, UnixStream};

/// The address of a destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    Tcp(String),
    Udp(String),
    Unix(String),
    UnixDatagram(String),
}

impl Address {
    /// Parses the value of the option `name`, and checks the path of a Unix socket.
    pub(crate) fn parse(
        name: &str,
        value: &str,
        port_default: u16,
        access: &Access,
    ) -> Result<Self, LogDriverError> {
        let (scheme, location) = value.split_once("://").ok_or_else(|| invalid_value(name, value))?;
        let with_port = || {
            let has_port = location.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
            if has_port { location.to_owned() } else { format!("{location}:{port_default}") }
        };
        match scheme {
            _ if location.is_empty() => Err(invalid_value(name, value)),
            "tcp" => Ok(Self::Tcp(with_port())),
            "udp" => Ok(Self::Udp(with_port())),
            "unix" => access.check_socket(name, location).map(|()| Self::Unix(location.to_owned())),
            "unixgram" => {
                access.check_socket(name, location).map(|()| Self::UnixDatagram(location.to_owned()))
            }
            _ => Err(invalid_value(name, value)),
        }
    }

    /// Returns whether the transport preserves message boundaries.
    pub(crate) const fn is_datagram(&self) -> bool {
        matches!(self, Self::Udp(_) | Self::UnixDatagram(_))
    }
}

/// A socket that connects on first use and reconnects after a failure.
pub(crate) struct Socket {
    pub(crate) address: Address,
    policy: AddressPolicy,
    connection: Option<Connection>,
}

enum Connection {
    Tcp(TcpStream),
    Udp(UdpSocket),
    Unix(UnixStream),
    UnixDatagram(UnixDatagram),
}

impl Socket {
    pub(crate) fn new(address: Address, access: &Access) -> Self {
        Self { address, policy: access.addresses.clone(), connection: None }
    }

    pub(crate) async fn connect(&mut self) -> Result<(), LogDriverError> {
        if self.connection.as_ref().is_some_and(Connection::is_closed) {
            self.connection = None;
        }
        if self.connection.is_none() {
            let opened = Connection::open(&self.address, &self.policy).await;
            self.connection = Some(opened.map_err(|error| self.failed(&error))?);
        }
        Ok(())
    }

    /// Sends bytes. On a datagram socket they form one datagram.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Result<(), LogDriverError> {
        self.connect().await?;
        let Some(connection) = &mut self.connection else { return Ok(()) };
        let sent = match connection {
            Connection::Tcp(stream) => stream.write_all(bytes).await,
            Connection::Unix(stream) => stream.write_all(bytes).await,
            Connection::Udp(socket) => socket.send(bytes).await.map(drop),
            Connection::UnixDatagram(socket) => socket.send(bytes).await.map(drop),
        };
        sent.map_err(|error| self.failed(&error))
    }

    /// Reads part of a response.
    pub(crate) async fn receive(&mut self, buffer: &mut [u8]) -> Result<usize, LogDriverError> {
        let received = match &mut self.connection {
            Some(Connection::Tcp(stream)) => stream.read(buffer).await,
            Some(Connection::Unix(stream)) => stream.read(buffer).await,
            Some(Connection::Udp(socket)) => socket.recv(buffer).await,
            Some(Connection::UnixDatagram(socket)) => socket.recv(buffer).await,
            None => Err(io::ErrorKind::NotConnected.into()),
        };
        match received {
            Ok(0) => Err(self.failed(&io::ErrorKind::UnexpectedEof.into())),
            Ok(read) => Ok(read),
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn failed(&mut self, error: &io::Error) -> LogDriverError {
        self.connection = None;
        let (Address::Tcp(location)
        | Address::Udp(location)
        | Address::Unix(location)
        | Address::UnixDatagram(location)) = &self.address;
        LogDriverError::Unavailable(format!("{location}: {error}"))
    }
}

impl Connection {
    async fn open(address: &Address, policy: &AddressPolicy) -> io::Result<Self> {
        match address {
            Address::Tcp(location) => {
                TcpStream::connect(policy.resolve(location).await?.as_slice()).await.map(Self::Tcp)
            }
            Address::Udp(location) => {
                let target =
                    policy.resolve(location).await?.into_iter().next().ok_or(io::ErrorKind::NotFound)?;
                let any = if target.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
                let socket = UdpSocket::bind(any).await?;
                socket.connect(target).await?;
                Ok(Self::Udp(socket))
            }
            Address::Unix(location) => connect_unix(Path::new(location)).await.map(Self::Unix),
            Address::UnixDatagram(location) => {
                let socket = UnixDatagram::unbound()?;
                socket.connect(location)?;
                Ok(Self::UnixDatagram(socket))
            }
        }
    }

    /// Detects a closed peer before writing, because the first write to a closed stream appears to succeed.
    fn is_closed(&self) -> bool {
        let mut byte = [0];
        match self {
            Self::Tcp(stream) => matches!(stream.try_read(&mut byte), Ok(0)),
            Self::Unix(stream) => matches!(stream.try_read(&mut byte), Ok(0)),
            Self::Udp(_) | Self::UnixDatagram(_) => false,
        }
    }
}

/// Connects to a Unix socket without following a symbolic link. Otherwise a log router could replace its socket with
/// a link and make the agent, which runs as root, connect to any other socket.
async fn connect_unix(location: &Path) -> io::Result<UnixStream> {
    let file = rustix::fs::open(location, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
    if FileType::from_raw_mode(rustix::fs::fstat(&file)?.st_mode) == FileType::Symlink {
        return Err(io::Error::other("the path is a symbolic link: name the socket itself"));
    }

    // Connect through the descriptor, so that the path cannot be swapped after the check.
    UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd())).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, UnixListener};

    /// A log router that runs as root can change the mode of its directory, so a private one proves nothing.
    #[tokio::test]
    async fn never_follows_a_symlink() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("socket");
        let link = dir.path().join("link");
        let _listener = UnixListener::bind(&socket).unwrap();
        std::os::unix::fs::symlink(&socket, &link).unwrap();

        connect_unix(&socket).await.unwrap();
        connect_unix(&link).await.unwrap_err();
    }

    #[tokio::test]
    async fn each_connection_is_checked_after_resolution() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let location = format!("localhost:{}", listener.local_addr().unwrap().port());

        for address in [Address::Tcp(location.clone()), Address::Udp(location)] {
            let error = Socket::new(address, &Access::default()).connect().await.unwrap_err();
            assert!(error.to_string().contains("outbound_networks"), "{error}");
        }
    }
}
