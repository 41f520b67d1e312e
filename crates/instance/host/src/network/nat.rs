//! Kernel NAT for the published ports of a bridge.
//!
//! The process that owns a container's host ports adds them to a table that all containers of the bridge
//! share, so no agent needs to run when the container exits. It also keeps a locked record of them
//! (`records`). The firewall monitor rebuilds the table from the records after a firewall reload, and drops
//! the ports whose owner has died.

mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use ipnet::Ipv4Net;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::if_nametoindex;
use serde::{Deserialize, Serialize};

use super::filter::{Transaction, UdpFlow, delete_udp_flows, has_chain};
use super::{BridgeConfig, outbound};
use crate::NetworkError;
use records::Records;

/// One host port and the container port that it leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortForward {
    pub udp: bool,
    /// The address is unspecified if the port is published on all addresses of the host.
    pub host: SocketAddrV4,
    pub target: SocketAddrV4,
}

impl PortForward {
    pub(super) const fn protocol_number(&self) -> u8 {
        if self.udp { 17 } else { 6 }
    }
}

/// The NAT table of a bridge, in the network namespace of the calling thread. All methods block.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PortNat {
    bridge: String,
    network: Ipv4Addr,
    prefix: u8,
    state: PathBuf,
}

impl PortNat {
    /// Returns `None` if the bridge is configured to leave the host's firewall alone.
    #[must_use]
    pub fn new(config: &BridgeConfig) -> Option<Self> {
        let network = config.subnet.network();
        let prefix = config.subnet.prefix_len();
        let bridge = config.name.clone();
        let state = config.state.clone();
        config.outbound.then_some(Self { bridge, network, prefix, state })
    }

    /// Forwards the ports of the container at `address`. The caller must keep the host ports bound until it
    /// has called [`Publication::withdraw`].
    ///
    /// # Errors
    ///
    /// Fails if the record cannot be written or the kernel rejects the rules. No port is forwarded then.
    pub fn publish(self, address: Ipv4Addr, forwards: Vec<PortForward>) -> Result<Publication, NetworkError> {
        let failed = NetworkError::write_state(&self.state);
        let records = self.records().map_err(failed)?;
        let lock = records.lock().map_err(failed)?;
        let record = Some(records.create(address, &forwards).map_err(failed)?);
        let mut addition = self.transaction();
        addition.add_forwards(&forwards);
        let mut publication = Publication { nat: self, forwards, record, socket: None };
        let applied = publication.apply(addition, lock);
        applied.map_err(NetworkError::install_rules("the NAT rules of the published ports"))?;
        Ok(publication)
    }

    /// Removes the ports whose owner has died, without waiting for the firewall monitor.
    ///
    /// # Errors
    ///
    /// Fails if the records cannot be read or the kernel rejects the rules.
    pub fn remove_abandoned(&self) -> io::Result<()> {
        if self.records()?.load()?.abandoned.is_empty() { Ok(()) } else { self.install() }
    }

    pub(super) fn bridge(&self) -> &str {
        &self.bridge
    }

    /// Returns whether the table needs monitoring: a port has been published since the host booted, or a
    /// saved ruleset has restored the table of an earlier boot.
    pub(super) fn is_in_use(&self) -> bool {
        self.records().is_ok_and(|records| records.exists())
            || if_nametoindex(self.bridge.as_str()).is_err()
                && has_chain(&self.table(), "prerouting").unwrap_or(false)
    }

    pub(super) fn is_installed(&self) -> io::Result<bool> {
        let records = self.records()?;
        let matches = || -> io::Result<bool> {
            let loaded = records.load()?;
            Ok(loaded.abandoned.is_empty() && self.replacement(&loaded.live)?.is_applied()?)
        };
        // Without the lock, which would delay container starts, a change in progress looks like a mismatch.
        let has_table = matches()? || records.exists() && records.lock().and_then(|_lock| matches())?;
        Ok(has_table && outbound::accepts_published(self.subnet()?)?)
    }

    pub(super) fn install(&self) -> io::Result<()> {
        let _lock = self.records()?.lock()?;
        self.rebuild()
    }

    /// Replaces the table with one that matches the records. The caller holds their lock.
    fn rebuild(&self) -> io::Result<()> {
        let loaded = self.records()?.load()?;
        outbound::accept_published(self.subnet()?)?;
        self.replacement(&loaded.live)?.commit()?;
        let mut changed = loaded.live.clone();
        for (path, forwards) in loaded.abandoned {
            changed.extend(forwards);
            let _ = fs::remove_file(path);
        }
        delete_stale_flows(&changed, &loaded.live)
    }

    fn replacement(&self, forwards: &[PortForward]) -> io::Result<Transaction> {
        let mut rules = self.transaction();
        rules.port_nat(self.subnet()?, Ipv4Addr::from_bits(self.network.to_bits().saturating_add(1)));
        rules.add_forwards(forwards);
        Ok(rules)
    }

    fn table(&self) -> String {
        format!("{}-ports", self.bridge)
    }

    fn transaction(&self) -> Transaction {
        Transaction::new(&self.table())
    }

    fn subnet(&self) -> io::Result<Ipv4Net> {
        Ipv4Net::new(self.network, self.prefix).map_err(io::Error::other)
    }

    fn records(&self) -> io::Result<Records> {
        Records::new(&self.state, &self.bridge)
    }
}

/// The forwarded ports of one container. Dropping it withdraws them.
#[derive(Debug)]
pub struct Publication {
    nat: PortNat,
    forwards: Vec<PortForward>,
    /// The record's path and its lock, until the ports are withdrawn.
    record: Option<(PathBuf, File)>,
    /// The socket of the last change. Closing it right after the change would wait for an RCU grace period
    /// while holding the kernel's ruleset lock, which serializes containers that start or stop together.
    socket: Option<OwnedFd>,
}

impl Publication {
    /// Stops forwarding new connections. Established TCP connections keep their conntrack entries, so
    /// responses that are in flight are still delivered. The call is idempotent.
    ///
    /// # Errors
    ///
    /// Fails if the kernel rejects the change. The firewall monitor then removes the ports.
    pub fn withdraw(&mut self) -> io::Result<()> {
        let Some((path, _record)) = self.record.take() else { return Ok(()) };
        self.socket = None;
        let lock = self.nat.records()?.lock()?;
        let _ = fs::remove_file(path);
        let mut removal = self.nat.transaction();
        removal.remove_forwards(&self.forwards);
        self.apply(removal, lock)
    }

    fn apply(&mut self, change: Transaction, lock: File) -> io::Result<()> {
        match change.commit_keeping_socket() {
            Ok(socket) => self.socket = socket,
            // This is the first port of the bridge, or another program has changed the table.
            Err(_) => self.nat.rebuild()?,
        }
        drop(lock);
        let live = if self.record.is_some() { self.forwards.as_slice() } else { &[] };
        delete_stale_flows(&self.forwards, live)
    }
}

impl Drop for Publication {
    fn drop(&mut self) {
        let _ = self.withdraw();
    }
}

/// Deletes the tracked UDP flows of the `changed` ports, except those that lead to a `live` target. NAT rules
/// see only the first packet of a flow, so a client that keeps sending would never reach the new target.
fn delete_stale_flows(changed: &[PortForward], live: &[PortForward]) -> io::Result<()> {
    let udp = |forwards: &[PortForward]| -> BTreeMap<SocketAddrV4, SocketAddrV4> {
        forwards.iter().filter(|port| port.udp).map(|port| (port.host, port.target)).collect()
    };
    let changed = udp(changed);
    let live = udp(live);
    if changed.is_empty() {
        return Ok(());
    }
    let local: BTreeSet<Ipv4Addr> =
        getifaddrs()?.filter_map(|interface| Some(interface.address?.as_sockaddr_in()?.ip())).collect();
    let find = |ports: &BTreeMap<SocketAddrV4, SocketAddrV4>, address: SocketAddrV4| {
        let is_local = address.ip().is_loopback() || local.contains(address.ip());
        let wildcard = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, address.port());
        ports.get(&address).or_else(|| ports.get(&wildcard).filter(|_| is_local)).copied()
    };
    delete_udp_flows(|flow: &UdpFlow| match find(&changed, flow.destination) {
        Some(_) => find(&live, flow.destination) != Some(flow.target),
        // Packets to the port would count as replies in a flow that started from it, and bypass NAT.
        None => find(&changed, flow.source).is_some(),
    })
}
