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
        task_mtu_bytes: Option<u32>,
    },
}

impl Encryption {
    pub(super) async fn open(state: &Path) -> Self {
        Self { tunnel: Tunnel::open(state).await.map_err(Arc::new), status: Mutex::new(Status::Off) }
    }

    /// Returns `None` if the kernel lacks WireGuard, or the last attempt to set up the tunnel has failed.
    pub(super) fn public_key(&self) -> Option<WireGuardKey> {
        self.task_mtu_bytes().ok()?;
        Some(self.tunnel.as_ref().ok()?.public_key)
    }

    pub(super) fn is_off(&self) -> bool {
        matches!(*self.status.lock(), Status::Off)
    }

    /// Sets up the tunnel to the hosts of an encrypted network, or else removes it. Returns the MTU for new tasks.
    pub(super) async fn apply(
        &self,
        network: &TaskNetwork,
        range: Ipv4Net,
    ) -> Result<Option<u32>, NetworkError> {
        let handle = netlink()?;
        let Some(keys) = &network.keys else { return tunnel::remove(&handle).await.map(|()| None) };

        tunnel::confine(&handle, confined_range(network, range)).await?;

        let tunnel =
            self.tunnel.as_ref().map_err(|reason| NetworkError::MissingWireGuard(Arc::clone(reason)))?;
        tunnel.configure(keys).await.map(Some)
    }

    /// Records the outcome of [`Self::apply`] and of the firewall's rules for it, and returns its error.
    pub(super) fn record(
        &self,
        is_encrypted: bool,
        outcome: Result<Option<u32>, NetworkError>,
    ) -> Result<(), NetworkError> {
        if !is_encrypted {
            *self.status.lock() = Status::Off;
            return outcome.map(drop);
        }

        *self.status.lock() = match outcome {
            Ok(task_mtu_bytes) => Status::On { task_mtu_bytes },
            Err(error) => Status::Unavailable(Arc::new(error)),
        };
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
            Status::Unavailable(reason) => Err(NetworkError::TunnelUnavailable(reason)),
            Status::On { task_mtu_bytes } => Ok(task_mtu_bytes),
        }
    }
}

/// Returns the addresses to keep off the default route. If the hosts' own network overlaps `range`, that would cut them
/// off from the masters that can change it.
fn confined_range(network: &TaskNetwork, range: Ipv4Net) -> Option<Ipv4Net> {
    let overlaps_hosts = network.hosts.iter().any(|host| range.contains(host));
    (network.is_used && !overlaps_hosts).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_confined_if_tasks_use_it_and_hosts_do_not() {
        let range: Ipv4Net = "10.178.0.0/16".parse().unwrap();
        let is_confined = |is_used, host: &str| {
            let hosts = vec!["192.0.2.1".parse().unwrap(), host.parse().unwrap()];
            let network = TaskNetwork { address: range.addr(), prefix: 16, hosts, is_used, keys: None };
            confined_range(&network, range).is_some()
        };

        assert!(is_confined(true, "10.179.0.0"));
        assert!(!is_confined(false, "10.179.0.0"));
        assert!(!is_confined(true, "10.178.255.254"));
    }
}
