//! Whether the installation requires encrypted task traffic, and whether this host can provide it.

use std::path::Path;
use std::sync::Arc;

use barque_runtime::{TaskNetwork, WireGuardKey};
use ipnet::Ipv4Net;
use parking_lot::Mutex;

use crate::NetworkError;
use crate::netns::netlink;
use crate::network::tunnel::{self, Tunnel};

#[derive(Debug)]
pub(super) struct Encryption {
    /// The host's keys, or the reason why it cannot use WireGuard.
    tunnel: Result<Tunnel, Arc<NetworkError>>,
    status: Mutex<Status>,
}

#[derive(Debug, Clone)]
enum Status {
    Off,
    /// Required, but this host has not been able to set it up.
    Unavailable(Arc<NetworkError>),
    On {
        task_mtu_bytes: u32,
    },
}

impl Encryption {
    pub(super) async fn open(state: &Path) -> Self {
        Self { tunnel: Tunnel::open(state).await.map_err(Arc::new), status: Mutex::new(Status::Off) }
    }

    pub(super) fn public_key(&self) -> Option<WireGuardKey> {
        Some(self.tunnel.as_ref().ok()?.public_key)
    }

    /// Sets up the tunnel to the hosts of an encrypted network, or else removes it.
    pub(super) async fn apply(&self, network: &TaskNetwork, range: Ipv4Net) -> Result<(), NetworkError> {
        let handle = netlink()?;
        let Some(keys) = &network.keys else {
            *self.status.lock() = Status::Off;
            return tunnel::remove(&handle).await;
        };

        // If the hosts' own network overlaps the range, the route would cut them off from the masters that can change it.
        let is_reserved = network.is_used && !network.hosts.iter().any(|host| range.contains(host));
        tunnel::confine(&handle, is_reserved.then_some(range)).await?;

        let configured = match &self.tunnel {
            Ok(tunnel) => tunnel.configure(keys).await.map_err(Arc::new),
            Err(reason) => Err(Arc::clone(reason)),
        };
        *self.status.lock() =
            configured.map_or_else(Status::Unavailable, |task_mtu_bytes| Status::On { task_mtu_bytes });
        self.task_mtu_bytes().map(drop)
    }

    /// Returns the MTU for the routes of a new task, or `None` if that of its interface applies.
    ///
    /// # Errors
    ///
    /// Fails if the task could not reach other hosts, because this host cannot encrypt its traffic.
    pub(super) fn task_mtu_bytes(&self) -> Result<Option<u32>, NetworkError> {
        match self.status.lock().clone() {
            Status::Off => Ok(None),
            Status::Unavailable(reason) => Err(NetworkError::MissingWireGuard(reason)),
            Status::On { task_mtu_bytes } => Ok(Some(task_mtu_bytes)),
        }
    }
}
