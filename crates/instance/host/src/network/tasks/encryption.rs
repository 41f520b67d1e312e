//! Whether the installation requires encrypted task traffic, and whether this host can provide it.

use std::path::Path;
use std::sync::Arc;

use barque_runtime::{TaskNetwork, WireGuardKey};
use ipnet::Ipv4Net;
use parking_lot::Mutex;

use crate::NetworkError;
use crate::netns::netlink;
use crate::network::tunnel::{self, Tunnel};

/// The number of consecutive failures after which a tunnel counts as unavailable. The host then withdraws its key, which
/// raises an alarm and stops the placement of `awsvpc` tasks, but also makes the other hosts forget it.
const FAILURES_MAX: u32 = 3;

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
        /// The number of consecutive attempts to repair the tunnel that have failed.
        failure_count: u32,
    },
}

impl Encryption {
    pub(super) async fn open(state: &Path) -> Self {
        Self { tunnel: Tunnel::open(state).await.map_err(Arc::new), status: Mutex::new(Status::Off) }
    }

    /// Returns `None` if the kernel lacks WireGuard, or the tunnel is unavailable.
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
        let mut status = self.status.lock();
        let error = match outcome {
            Ok(task_mtu_bytes) => {
                *status =
                    if is_encrypted { Status::On { task_mtu_bytes, failure_count: 0 } } else { Status::Off };
                return Ok(());
            }
            Err(error) if is_encrypted => Arc::new(error),
            // The status stays until the tunnel has been removed.
            Err(error) => return Err(error),
        };

        match &mut *status {
            Status::On { failure_count, .. } if *failure_count + 1 < FAILURES_MAX => *failure_count += 1,
            Status::On { .. } | Status::Off | Status::Unavailable(_) => {
                *status = Status::Unavailable(Arc::clone(&error))
            }
        }
        Err(NetworkError::TunnelUnavailable(error))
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
            Status::On { task_mtu_bytes, .. } => Ok(task_mtu_bytes),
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
    fn tunnel_is_unavailable_after_repeated_failures_and_off_after_its_removal() {
        let failure = || NetworkError::VpcUnknown;
        let encryption = Encryption { tunnel: Err(Arc::new(failure())), status: Mutex::new(Status::Off) };
        let is_usable_after = |is_encrypted, outcome: Result<_, _>| {
            let is_ok = outcome.is_ok();
            assert_eq!(encryption.record(is_encrypted, outcome).is_ok(), is_ok);
            encryption.task_mtu_bytes().is_ok()
        };

        assert!(!is_usable_after(true, Err(failure())));
        assert!(is_usable_after(true, Ok(Some(1390))));
        assert_eq!([(); 3].map(|()| is_usable_after(true, Err(failure()))), [true, true, false]);

        is_usable_after(false, Err(failure()));
        assert!(!encryption.is_off());
        assert!(is_usable_after(false, Ok(None)) && encryption.is_off());
    }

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
