//! The metadata listener for containers on the host network.

use std::io::{self, ErrorKind};
use std::net::{SocketAddrV4, TcpListener};

use barque_runtime::METADATA_ADDR;

use super::{add_metadata_address, listen_at, port_80};
use crate::NetworkError;
use crate::netns::netlink;
use crate::network::{FirewallMonitor, RuleGroup};

/// The metadata listener in the host's network namespace. Any process in that namespace can connect and
/// callers cannot be identified, so the server must require a secret.
#[derive(Debug)]
pub struct HostMetadataListener {
    /// Sockets that accept requests.
    pub listeners: Vec<TcpListener>,
    /// The bound port. It differs from the port of [`METADATA_ADDR`] if another agent on this host uses that
    /// one.
    pub port: u16,
    /// Whether port 80 of the metadata address is redirected to this listener.
    pub has_port_80: bool,
    /// Restores the redirect of port 80 after a reload of the host's firewall. Keep it for as long as the
    /// listeners.
    pub firewall: Option<FirewallMonitor>,
}

impl HostMetadataListener {
    /// Opens the listener on `port`, or on an ephemeral port if `port` is in use. Port 80 is redirected to
    /// the agent that holds the port of [`METADATA_ADDR`].
    ///
    /// # Errors
    ///
    /// Returns an error if this process cannot add the metadata address or listen on it.
    pub async fn open(port: u16) -> Result<Self, NetworkError> {
        add_metadata_address(&netlink()?).await?;
        let is_taken = |error: &io::Error| error.kind() == ErrorKind::AddrInUse;
        let listener =
            listen_at(port).or_else(|error| if is_taken(&error) { listen_at(0) } else { Err(error) });
        let bound =
            |listener: TcpListener| -> io::Result<_> { Ok((listener.local_addr()?.port(), listener)) };
        let address = SocketAddrV4::new(*METADATA_ADDR.ip(), port);
        let (port, listener) =
            listener.and_then(bound).map_err(|source| NetworkError::Listen { address, source })?;
        let redirected = (port == METADATA_ADDR.port()).then(port_80::listen).flatten();
        let has_port_80 = redirected.is_some();
        let firewall = has_port_80.then(|| FirewallMonitor::start(|| vec![RuleGroup::EndpointRedirect]));
        Ok(Self {
            listeners: [Some(listener), redirected].into_iter().flatten().collect(),
            port,
            has_port_80,
            firewall,
        })
    }
}
