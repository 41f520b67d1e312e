//! Opens sockets inside network namespaces.

use crate::broker;
use crate::proxy::Context;
use crate::target_stream::TargetStream;
use barque_proxy_http::{Budget, Connected, Connector, Holder};
use parking_lot::RwLock;
use rustix::net::SocketType;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

/// A network namespace. The default is that of this process.
#[derive(Debug, Clone, Default)]
pub(crate) struct Namespace(Option<Arc<Foreign>>);

#[derive(Debug)]
struct Foreign {
    inode: u64,
    file: File,
    /// Whether the ports of Service Connect aliases are known to be redirected.
    redirects_aliases: AtomicBool,
}

impl Namespace {
    pub(crate) fn open(path: &str) -> io::Result<Self> {
        let Some(file) = broker::open(path)? else { return Ok(Self(None)) };
        let inode = file.metadata()?.ino();
        Ok(Self(Some(Arc::new(Foreign { inode, file, redirects_aliases: AtomicBool::new(false) }))))
    }

    /// Returns the inode number, or 0 for the namespace of this process.
    pub(crate) fn id(&self) -> u64 {
        self.0.as_ref().map_or(0, |foreign| foreign.inode)
    }

    /// Returns the port on which to listen for connections to `port` of a Service Connect alias. Inside a task it
    /// is another one, so that the task can use `port` itself.
    pub(crate) fn alias_port(&self, port: u16) -> u16 {
        if self.0.is_some() { barque_host::network::alias_listen_port(port) } else { port }
    }

    /// Redirects connections to aliases to their [`Self::alias_port`].
    pub(crate) fn redirect_aliases(&self) -> io::Result<()> {
        if let Some(foreign) = self.0.as_ref().filter(|it| !it.redirects_aliases.load(Ordering::Relaxed)) {
            broker::redirect_aliases(&foreign.file)?;
            foreign.redirects_aliases.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Creates a non-blocking socket of the family of `address`.
    pub(crate) fn socket(&self, address: SocketAddr, kind: SocketType) -> io::Result<OwnedFd> {
        let namespace = self.0.as_ref().map(|foreign| &foreign.file);
        broker::socket(namespace, address.is_ipv6(), kind == SocketType::DGRAM)
    }
}

/// The ports of this machine that belong to other programs, such as Barque's own. Clones share the set.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReservedPorts(Arc<RwLock<Vec<u32>>>);

impl ReservedPorts {
    pub(crate) fn set(&self, ports: Vec<u32>) {
        *self.0.write() = ports;
    }

    pub(crate) fn check(&self, port: u16) -> io::Result<()> {
        if self.0.read().contains(&port.into()) {
            let message =
                format!("port {port} is reserved on the instance: see the agent's ingress_reserved_ports");
            return Err(io::Error::other(message));
        }
        Ok(())
    }
}

/// The namespace from which a node connects, or `None` while the node waits for it.
pub(crate) type Origin = Arc<RwLock<Option<Namespace>>>;

/// Opens a node's connections to the targets of one group.
#[derive(Debug)]
pub(crate) struct Dialer {
    pub(crate) holder: Holder,
    namespace: Origin,
    /// Whether the targets are host ports, which are reached from the machine's own namespace.
    uses_host_network: AtomicBool,
    reserved_ports: ReservedPorts,
    http_connections: Arc<Budget>,
}

impl Dialer {
    pub(crate) fn new(holder: Holder, namespace: &Origin, context: &Context) -> Self {
        Self {
            holder,
            namespace: Arc::clone(namespace),
            uses_host_network: AtomicBool::new(false),
            reserved_ports: context.reserved_ports.clone(),
            http_connections: Arc::clone(&context.target_connections),
        }
    }

    pub(crate) fn use_host_network(&self, is_used: bool) {
        self.uses_host_network.store(is_used, Ordering::Relaxed);
    }

    fn socket(&self, address: SocketAddr, kind: SocketType) -> io::Result<OwnedFd> {
        // Such a port may trust its clients because they are local.
        if address.ip().is_loopback() {
            self.reserved_ports.check(address.port())?;
        }
        if self.uses_host_network.load(Ordering::Relaxed) {
            return Namespace::default().socket(address, kind);
        }
        self.namespace.read().as_ref().ok_or(io::ErrorKind::NetworkDown)?.socket(address, kind)
    }

    pub(crate) async fn tcp(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let socket = TcpSocket::from_std_stream(self.socket(address, SocketType::STREAM)?.into());
        let stream = socket.connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    pub(crate) fn udp(&self, address: SocketAddr) -> io::Result<UdpSocket> {
        let socket = std::net::UdpSocket::from(self.socket(address, SocketType::DGRAM)?);
        socket.connect(address)?;
        UdpSocket::from_std(socket)
    }
}

#[async_trait::async_trait]
impl Connector for Dialer {
    async fn connect(&self, address: SocketAddr) -> io::Result<Connected> {
        let permit = self.http_connections.acquire(&self.holder.peer(address, usize::MAX));
        let permit = permit.ok_or(io::ErrorKind::QuotaExceeded)?;

        Ok(TargetStream::observe(self.tcp(address).await?, permit))
    }
}
