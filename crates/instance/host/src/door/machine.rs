//! The door of containers that share the machine's network.

use std::io::{self, ErrorKind};
use std::net::{SocketAddrV4, TcpListener};

use barque_runtime::DOOR;

use super::{listen_at, port_80, take_address};
use crate::NetworkError;
use crate::netns::netlink;
use crate::network::{FirewallMonitor, RuleGroup};

/// The door of a machine itself. Whoever is in its network can come through it, and nobody can tell who does: ask for a secret.
#[derive(Debug)]
pub struct MachineDoor {
    /// Where requests come in.
    pub listeners: Vec<TcpListener>,
    /// Its port. Another agent of this machine may have taken that of [`DOOR`].
    pub port: u16,
    /// Port 80 of its address leads here, too.
    pub has_port_80: bool,
    /// Restores the redirect of port 80 after a reload of the host's firewall. Keep it for as long as the listeners.
    pub firewall: Option<FirewallMonitor>,
}

impl MachineDoor {
    /// Opens it, at `port` if that is free. Port 80 belongs to the agent that has the port of [`DOOR`].
    ///
    /// # Errors
    /// In words: this process may not add an address to its network, or not listen there.
    pub async fn open(port: u16) -> Result<Self, NetworkError> {
        take_address(&netlink()?).await?;
        let is_taken = |error: &io::Error| error.kind() == ErrorKind::AddrInUse;
        let listener =
            listen_at(port).or_else(|error| if is_taken(&error) { listen_at(0) } else { Err(error) });
        let bound =
            |listener: TcpListener| -> io::Result<_> { Ok((listener.local_addr()?.port(), listener)) };
        let address = SocketAddrV4::new(*DOOR.ip(), port);
        let (port, listener) =
            listener.and_then(bound).map_err(|source| NetworkError::Listen { address, source })?;
        let led = (port == DOOR.port()).then(port_80::listen).flatten();
        let has_port_80 = led.is_some();
        let firewall = has_port_80.then(|| FirewallMonitor::start(|| vec![RuleGroup::EndpointRedirect]));
        Ok(Self {
            listeners: [Some(listener), led].into_iter().flatten().collect(),
            port,
            has_port_80,
            firewall,
        })
    }
}
