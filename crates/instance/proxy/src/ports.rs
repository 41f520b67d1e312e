//! The listening sockets, and their assignment to listeners.

use crate::network::Namespace;
use crate::node::Node;
use crate::proxy::Context;
use crate::routes::Routes;
use crate::service::{Handler, Service};
use crate::{accept, udp};
use barque_proxy_api::{ListenerError, NodeKind, NodeStatus, Protocol, UNPRIVILEGED_PORT_OFFSET};
use parking_lot::RwLock;
use rustix::net::{SocketType, sockopt};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, UdpSocket};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The length of the accept queue, which the kernel caps at `net.core.somaxconn`.
const BACKLOG: i32 = 8192;
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;
/// How long an inherited socket waits for its node's namespace.
const INHERITED_TIMEOUT: Duration = Duration::from_secs(30);

/// Identifies a listening socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    namespace: u64,
    address: SocketAddr,
    is_udp: bool,
}

/// What the tasks of a listening socket share.
pub(crate) struct Port {
    pub(crate) routes: RwLock<Routes>,
    /// Cancelled when the socket stops accepting. `routes` keeps its last value for the open connections.
    pub(crate) closed: CancellationToken,
    pub(crate) context: Arc<Context>,
}

struct Socket {
    /// `None` after [`Ports::close`].
    descriptor: Option<OwnedFd>,
    /// Differs from the listener's port if that is privileged and the process is not.
    bound_port: u16,
    port: Arc<Port>,
    _closed: DropGuard,
}

/// The listening sockets of a proxy.
#[derive(Default)]
pub(crate) struct Ports {
    sockets: BTreeMap<Key, Socket>,
    /// Sockets from another process that no listener uses yet.
    inherited: BTreeMap<Key, OwnedFd>,
    inherited_at: Option<Instant>,
    errors: Vec<(Arc<Service>, String)>,
    is_closed: bool,
}

impl Ports {
    /// Opens and closes sockets so that exactly the listeners of `nodes` are served.
    pub(crate) fn update(&mut self, nodes: Vec<&Node>, context: &Arc<Context>) {
        self.errors.clear();
        let wanted = self.assign(&nodes, context);
        self.sockets.retain(|key, _| wanted.contains_key(key));
        for (key, (namespace, routes)) in wanted {
            if let Some(socket) = self.sockets.get(&key) {
                *socket.port.routes.write() = routes;
                continue;
            }
            if self.is_closed {
                continue;
            }
            let services = routes.services.clone();
            match self.open(key, &namespace, routes, context) {
                Ok(socket) => drop(self.sockets.insert(key, socket)),
                Err(error) => {
                    let message = format!("failed to listen on {}: {error}", key.address);
                    self.errors.extend(services.into_iter().map(|service| (service, message.clone())));
                }
            }
        }
    }

    /// Stops accepting for good. Open connections still follow changes of their listeners.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
        for socket in self.sockets.values_mut() {
            socket.descriptor = None;
            socket.port.closed.cancel();
        }
    }

    pub(crate) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Assigns listeners to sockets in the order in which they claimed their ports, and records the conflicts.
    fn assign(&mut self, nodes: &[&Node], context: &Context) -> BTreeMap<Key, (Namespace, Routes)> {
        let mut listeners: Vec<_> =
            nodes.iter().flat_map(|node| node.services.iter().map(move |service| (node, service))).collect();
        listeners.sort_by_key(|(node, service)| {
            (service.is_exclusive, service.claimed_at_ms, node.config.created_at_ms)
        });
        let mut wanted = BTreeMap::new();
        for (node, service) in listeners {
            let inner_ip = service.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
            let inner = node.namespaces.iter().map(|namespace| (namespace.clone(), inner_ip, false));
            let outer = service.ingress_address.iter().chain(&service.further_addresses);
            let outer = outer.map(|ip| (Namespace::default(), *ip, true));
            for (namespace, ip, is_ingress) in inner.chain(outer) {
                let is_alias = service.kind == NodeKind::ServiceConnect;
                let port = if is_alias { namespace.alias_port(service.port) } else { service.port };
                let address = SocketAddr::new(ip, port);
                let key =
                    Key { namespace: namespace.id(), address, is_udp: service.protocol == Protocol::Udp };
                if namespace.id() == 0
                    && let Err(error) = context.reserved_ports.check(port)
                {
                    self.errors.push((Arc::clone(service), error.to_string()));
                    continue;
                }
                match wanted.entry(key) {
                    Entry::Vacant(entry) => {
                        entry.insert((namespace, Routes::new(Arc::clone(service), is_ingress)));
                    }
                    Entry::Occupied(mut entry) => self.share(&mut entry.get_mut().1, service, address),
                }
            }
        }
        self.errors.extend(wanted.values_mut().flat_map(|(_, routes)| routes.resolve_claims()));
        wanted
    }

    fn share(&mut self, routes: &mut Routes, service: &Arc<Service>, address: SocketAddr) {
        let Some(owner) = routes.services.first() else { return };
        if owner.kind == NodeKind::ServiceConnect && service.kind == NodeKind::ServiceConnect {
            // Tasks that use the host's network share its listeners.
        } else if owner.protocol == service.protocol && matches!(service.handler, Handler::Http(_)) {
            routes.services.push(Arc::clone(service));
        } else {
            let message = format!(
                "{address} is used by load balancer {}: only HTTP listeners, or only HTTPS listeners, can share a port",
                owner.node
            );
            self.errors.push((Arc::clone(service), message));
        }
    }

    fn open(
        &mut self,
        key: Key,
        namespace: &Namespace,
        routes: Routes,
        context: &Arc<Context>,
    ) -> io::Result<Socket> {
        if routes.services.iter().any(|service| service.kind == NodeKind::ServiceConnect) {
            namespace.redirect_aliases()?;
        }
        let mut bound = key;
        let may_float =
            routes.services.iter().any(|service| service.further_addresses.contains(&key.address.ip()));
        let descriptor = match self.bind(key, namespace, may_float) {
            Err(error)
                if error.kind() == io::ErrorKind::PermissionDenied
                    && routes.is_ingress
                    && key.address.port() < FIRST_UNPRIVILEGED_PORT =>
            {
                bound.address.set_port(key.address.port() + UNPRIVILEGED_PORT_OFFSET);
                context.reserved_ports.check(bound.address.port())?;
                self.bind(bound, namespace, may_float).map_err(|error| {
                    io::Error::other(format!("it requires root, and port {}: {error}", bound.address.port()))
                })?
            }
            result => result?,
        };
        let closed = CancellationToken::new();
        let port = Arc::new(Port {
            routes: RwLock::new(routes),
            closed: closed.clone(),
            context: Arc::clone(context),
        });
        if key.is_udp {
            context
                .spawn(udp::serve(UdpSocket::from_std(descriptor.try_clone()?.into())?, Arc::clone(&port)));
        } else {
            context.spawn(accept::serve(
                TcpListener::from_std(descriptor.try_clone()?.into())?,
                Arc::clone(&port),
            ));
        }
        Ok(Socket {
            descriptor: Some(descriptor),
            bound_port: bound.address.port(),
            port,
            _closed: closed.drop_guard(),
        })
    }

    fn bind(&mut self, key: Key, namespace: &Namespace, may_float: bool) -> io::Result<OwnedFd> {
        if let Some(socket) = self.inherited.remove(&key) {
            return Ok(socket);
        }

        let socket =
            namespace.socket(key.address, if key.is_udp { SocketType::DGRAM } else { SocketType::STREAM })?;
        // Linux applies this option to IPv6 sockets too.
        sockopt::set_ip_freebind(&socket, may_float)?;
        if key.is_udp {
            rustix::net::bind(&socket, &key.address)?;
            return Ok(socket);
        }

        sockopt::set_socket_reuseaddr(&socket, true)?;
        // Accepted sockets inherit this option.
        sockopt::set_tcp_nodelay(&socket, true)?;
        rustix::net::bind(&socket, &key.address)?;
        rustix::net::listen(&socket, BACKLOG)?;
        Ok(socket)
    }

    /// Returns each socket with the ID of its namespace.
    pub(crate) fn export(&self) -> impl Iterator<Item = (u64, BorrowedFd<'_>)> {
        self.sockets
            .iter()
            .filter_map(|(key, socket)| Some((key.namespace, socket.descriptor.as_ref()?.as_fd())))
    }

    /// Offers a socket of another process to the listeners of this one.
    pub(crate) fn inherit(&mut self, namespace: u64, socket: OwnedFd) -> io::Result<()> {
        let address = SocketAddr::try_from(rustix::net::getsockname(&socket)?)?;
        let is_udp = sockopt::socket_type(&socket)? == SocketType::DGRAM;
        self.inherited.insert(Key { namespace, address, is_udp }, socket);
        self.inherited_at = Some(Instant::now());
        Ok(())
    }

    /// Closes the inherited sockets that are unused, unless a node that `is_waiting` may still need them.
    pub(crate) fn close_inherited(&mut self, is_waiting: bool) {
        if !is_waiting || self.inherited_at.is_some_and(|at| at.elapsed() > INHERITED_TIMEOUT) {
            self.inherited.clear();
        }
    }

    /// Adds the errors and the substituted ports to the nodes' statuses.
    pub(crate) fn report(&self, nodes: &mut BTreeMap<String, NodeStatus>) {
        for (service, message) in &self.errors {
            let error = ListenerError { listener: service.listener.clone(), message: message.clone() };
            nodes.entry(service.node.clone()).or_default().errors.push(error);
        }
        for (key, socket) in
            self.sockets.iter().filter(|(key, socket)| key.address.port() != socket.bound_port)
        {
            for service in &socket.port.routes.read().services {
                let ports = &mut nodes.entry(service.node.clone()).or_default().substituted_ports;
                ports.insert(key.address.port().into(), socket.bound_port.into());
            }
        }
    }
}
