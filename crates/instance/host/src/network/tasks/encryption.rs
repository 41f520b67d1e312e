//! Whether the installation requires encrypted task traffic, and whether this host can provide it.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use barque_runtime::WireGuardKey;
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

#[derive(Debug, Clone, Copy)]
enum Status {
    Off,
    /// Required, but this host cannot use WireGuard.
    Unavailable,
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

    /// Sets up the tunnel to the hosts in `keys` or, without them, removes it.
    pub(super) async fn apply(
        &self,
        keys: Option<&BTreeMap<Ipv4Addr, WireGuardKey>>,
    ) -> Result<(), NetworkError> {
        let status = match (keys, &self.tunnel) {
            (None, _) => tunnel::remove(&netlink()?).await.map(|()| Status::Off)?,
            (Some(_), Err(_)) => Status::Unavailable,
            (Some(keys), Ok(tunnel)) => Status::On { task_mtu_bytes: tunnel.configure(keys).await? },
        };
        *self.status.lock() = status;

        self.task_mtu_bytes().map(drop)
    }

    /// Returns the MTU for the routes of a new task, or `None` if that of its interface applies.
    ///
    /// # Errors
    ///
    /// Fails if the task could not reach other hosts, because this host cannot encrypt its traffic.
    pub(super) fn task_mtu_bytes(&self) -> Result<Option<u32>, NetworkError> {
        match (*self.status.lock(), &self.tunnel) {
            (Status::On { task_mtu_bytes }, _) => Ok(Some(task_mtu_bytes)),
            (Status::Unavailable, Err(reason)) => Err(NetworkError::MissingWireGuard(Arc::clone(reason))),
            (Status::Off | Status::Unavailable, _) => Ok(None),
        }
    }
}
