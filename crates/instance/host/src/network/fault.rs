//! Network faults. Each is one nftables table, so the kernel's ruleset is the only record of it.

mod delay;

use super::filter::{self, Transaction};
use crate::fault::FaultError;
use crate::{NetworkError, netns};
use barque_runtime::Protocol;
use ipnet::Ipv4Net;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

pub(super) use delay::DELAYED_CLASS;

/// The interface through which a container reaches other hosts.
pub(super) const INTERFACE: &str = "eth0";
/// The start of the name of each table. The fault's name follows.
const TABLE_PREFIX: &str = "barque-fault-";
/// Maximum number of faults in one namespace, which bounds the kernel memory that a task can request.
const FAULTS_MAX: usize = 64;

/// A local address at which a process accepts traffic.
pub type Endpoint = (Protocol, SocketAddr);

/// Selects outbound IPv4 packets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destinations {
    /// The affected networks.
    pub included: Vec<Ipv4Net>,
    /// The networks that are spared.
    pub excluded: Vec<Ipv4Net>,
    /// The share of flows that is affected: 0 to 100.
    pub flows_percent: u32,
}

/// A fault in one network namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkFault {
    /// Drops all packets that enter or leave the namespace.
    Isolation,
    /// Drops the packets for these local addresses. It is the only fault that the host's namespace accepts.
    Unreachable(Vec<Endpoint>),
    /// Drops the inbound or outbound packets for a port, unless their peer is in `excluded`.
    Blackhole { protocol: Protocol, port: u16, is_egress: bool, excluded: Vec<Ipv4Net> },
    /// Drops `percent` of the selected packets.
    Loss { percent: u32, destinations: Destinations },
    /// Delays the selected packets by `delay`, plus or minus up to `jitter`.
    Latency { delay: Duration, jitter: Duration, destinations: Destinations },
}

/// A network namespace into which faults are injected.
#[derive(Debug)]
pub struct FaultNamespace(File);

impl FaultNamespace {
    /// Opens the namespace at `path`, such as `/proc/PID/ns/net`.
    ///
    /// # Errors
    ///
    /// Fails if the namespace no longer exists.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, FaultError> {
        File::open(path).map(Self).map_err(FaultError::Processes)
    }

    /// Returns a number that identifies the namespace on this host.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.0.metadata().map_or(0, |metadata| metadata.ino())
    }

    /// Returns whether this is the namespace of this process. In doubt it is, which keeps faults away from the host.
    #[must_use]
    pub fn is_host(&self) -> bool {
        netns::is_current_netns(&self.0).unwrap_or(true)
    }

    /// Injects `fault` until `deadline`, in place of any fault with the same `name`. The caller serializes the changes of
    /// one namespace.
    ///
    /// # Errors
    ///
    /// Fails if the fault does not suit the namespace or the kernel. It then has no effect.
    pub async fn inject(&self, name: &str, fault: NetworkFault, deadline: Instant) -> Result<(), FaultError> {
        if self.is_host() && !matches!(fault, NetworkFault::Unreachable(_)) {
            return Err(FaultError::HostNetwork);
        }

        let table = format!("{TABLE_PREFIX}{name}");
        self.enter(move || {
            let others = remove_tables(|other| other == table)?;
            if others.len() >= FAULTS_MAX {
                return Err(FaultError::TooMany(FAULTS_MAX));
            }

            if let NetworkFault::Latency { delay, jitter, .. } = &fault {
                if others.iter().any(|other| other.delays) {
                    return Err(FaultError::LatencyInEffect);
                }
                delay::set(*delay, *jitter).map_err(FaultError::Delay)?;
            }

            let duration = deadline.saturating_duration_since(Instant::now());
            Transaction::inject(&table, &fault, duration).map_err(FaultError::Rules)
        })
        .await
    }

    /// Ends the fault `name`, if it is in effect.
    ///
    /// # Errors
    ///
    /// Fails if the namespace cannot be entered or its rules cannot be changed.
    pub async fn remove(&self, name: &str) -> Result<(), FaultError> {
        let table = format!("{TABLE_PREFIX}{name}");
        self.enter(move || remove_tables(|other| other == table).map(drop)).await
    }

    /// Returns the names of the faults that are in effect.
    ///
    /// # Errors
    ///
    /// Same as [`Self::remove`].
    pub async fn faults(&self) -> Result<Vec<String>, FaultError> {
        let tables = self.enter(|| remove_tables(|_| false)).await?;
        Ok(tables
            .iter()
            .filter_map(|table| table.name.strip_prefix(TABLE_PREFIX))
            .map(str::to_owned)
            .collect())
    }

    /// Opens a UDP socket in the namespace.
    ///
    /// # Errors
    ///
    /// Fails if the namespace cannot be entered.
    pub async fn udp_socket(&self) -> Result<UdpSocket, FaultError> {
        self.enter(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).map_err(FaultError::Processes)).await
    }

    async fn enter<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, FaultError> + Send + 'static,
    ) -> Result<T, FaultError> {
        let namespace = self.0.try_clone().map_err(FaultError::Processes)?;
        netns::run_in_netns(namespace, move || async move { Ok::<_, NetworkError>(work()) }).await?
    }
}

/// Returns whether a drill has made endpoints of this host unreachable. Only root can find out.
#[must_use]
pub fn is_host_cut_off() -> bool {
    filter::fault_tables(TABLE_PREFIX).is_ok_and(|tables| tables.iter().any(|table| table.is_active))
}

/// Removes the tables of expired faults and those that `is_selected` by name. Returns the others.
fn remove_tables(is_selected: impl Fn(&str) -> bool) -> Result<Vec<filter::FaultTable>, FaultError> {
    let tables = filter::fault_tables(TABLE_PREFIX).map_err(FaultError::Rules)?;
    let (kept, removed): (Vec<_>, Vec<_>) =
        tables.into_iter().partition(|table| table.is_active && !is_selected(&table.name));

    removed.iter().try_for_each(filter::FaultTable::remove).map_err(FaultError::Rules)?;
    Ok(kept)
}

#[cfg(test)]
mod tests;
