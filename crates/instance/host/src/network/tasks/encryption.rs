//! Whether the installation requires encrypted task traffic, and whether this host can provide it.

use std::path::Path;
use std::sync::Arc;

use barque_runtime::{TaskNetwork, WireGuardKey};
use ipnet::Ipv4Net;
use parking_lot::Mutex;

use crate::NetworkError;
use crate::netns::netlink;
use crate::network::tunnel::{self, Tunnel};

/// The number of consecutive failures after which the host withdraws its key. That raises an alarm and stops the
/// placement of `awsvpc` tasks, but also makes the other hosts forget it.
const FAILURES_MAX: u32 = 3;

#[derive(Debug)]
pub(super) struct Encryption {
    /// The host's keys, or the reason why it cannot use WireGuard.
    tunnel: Result<Tunnel, Arc<NetworkError>>,
    status: Mutex<Status>,
}

#[derive(Debug, Default)]
struct Status {
    state: State,
    /// The number of consecutive attempts to set up or repair the tunnel that have failed.
    failure_count: u32,
}

#[derive(Debug, Clone, Default)]
enum State {
    #[default]
    Off,
    /// Required, but this host has not been able to set it up.
    Unavailable(Arc<NetworkError>),
    On {
        task_mtu_bytes: Option<u32>,
    },
    /// No longer required, but this host has not been able to remove it.
    Removing,
}

impl Encryption {
    pub(super) async fn open(state: &Path) -> Self {
        Self { tunnel: Tunnel::open(state).await.map_err(Arc::new), status: Mutex::default() }
    }

    /// Returns `None` if the kernel lacks WireGuard, or the tunnel has failed [`FAILURES_MAX`] times.
    pub(super) fn public_key(&self) -> Option<WireGuardKey> {
        let tunnel = self.tunnel.as_ref().ok()?;
        (self.status.lock().failure_count < FAILURES_MAX).then_some(tunnel.public_key)
    }

    pub(super) fn is_off(&self) -> bool {
        matches!(self.status.lock().state, State::Off)
    }

    /// Sets up the tunnel to the hosts of an encrypted network, or else removes it. Returns the MTU for new tasks.
    pub(super) async fn apply(
        &self,
        network: &TaskNetwork,
        range: Ipv4Net,
    ) -> Result<Option<u32>, NetworkError> {
        let handle = netlink()?;
        let Some(keys) = &network.keys else { return tunnel::remove(&handle).await.map(|()| None) };

        // Neither step needs WireGuard, and together they keep clear text off the network.
        let diverted = tunnel::add_rule(&handle).await;
        tunnel::confine(&handle, confined_range(network, range)).await?;
        diverted?;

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
                let state = if is_encrypted { State::On { task_mtu_bytes } } else { State::Off };
                *status = Status { state, failure_count: 0 };
                return Ok(());
            }
            Err(error) if is_encrypted => Arc::new(error),
            Err(error) => {
                if matches!(status.state, State::Unavailable(_)) {
                    *status = Status { state: State::Removing, failure_count: 0 };
                }
                return Err(error);
            }
        };

        // A tunnel that has worked probably still does.
        status.failure_count = status.failure_count.saturating_add(1);
        if status.failure_count >= FAILURES_MAX || !matches!(status.state, State::On { .. }) {
            status.state = State::Unavailable(Arc::clone(&error));
        }
        Err(NetworkError::TunnelUnavailable(error))
    }

    /// Returns the MTU for the routes of a new task, or `None` if that of its interface applies.
    ///
    /// # Errors
    ///
    /// Fails if the task could not reach other hosts, because this host cannot encrypt its traffic.
    pub(super) fn task_mtu_bytes(&self) -> Result<Option<u32>, NetworkError> {
        match self.status.lock().state.clone() {
            State::Off | State::Removing => Ok(None),
            State::Unavailable(reason) => Err(NetworkError::TunnelUnavailable(reason)),
            State::On { task_mtu_bytes } => Ok(task_mtu_bytes),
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

    fn encryption() -> Encryption {
        Encryption { tunnel: Ok(Tunnel::default()), status: Mutex::default() }
    }

    /// Records a failure. Returns whether the host then accepts new tasks, and whether it has a key.
    fn fail(encryption: &Encryption, is_encrypted: bool) -> (bool, bool) {
        encryption.record(is_encrypted, Err(NetworkError::VpcUnknown)).unwrap_err();
        (encryption.task_mtu_bytes().is_ok(), encryption.public_key().is_some())
    }

    #[test]
    fn working_tunnel_is_unavailable_after_three_failed_repairs() {
        let encryption = encryption();
        fail(&encryption, true);
        encryption.record(true, Ok(Some(1390))).unwrap();

        assert_eq!([(); 3].map(|()| fail(&encryption, true)), [(true, true), (true, true), (false, false)]);
    }

    #[test]
    fn failed_setup_refuses_tasks_at_once_and_withdraws_the_key_later() {
        let encryption = encryption();

        assert_eq!([(); 3].map(|()| fail(&encryption, true)), [(false, true), (false, true), (false, false)]);
    }

    #[test]
    fn failed_removal_refuses_no_task_and_is_retried() {
        let encryption = encryption();
        for _ in 0..FAILURES_MAX {
            fail(&encryption, true);
        }

        assert_eq!(fail(&encryption, false), (true, true));
        assert!(!encryption.is_off());

        encryption.record(false, Ok(None)).unwrap();
        assert!(encryption.is_off());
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
