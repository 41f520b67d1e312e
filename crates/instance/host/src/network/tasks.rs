//! The local part of the `awsvpc` task networks. Each network has one bridge, and there is only one network
//! unless the masters have changed it.
//!
//! This module is independent of the container runtime: a task is any process whose network namespace needs
//! the interface.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use barque_runtime::{Interface, SecurityGroups, TaskKey, TaskNetwork};
use ipnet::Ipv4Net;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::Bridge;
use super::filter::{self, Filter, TaskEndpoint};
use super::firewall::{self, FirewallMonitor};
use super::interface::bridge_name;
use super::overlay::OverlayPeers;
use crate::NetworkError;
use crate::netns::{addresses, netlink};
use crate::network::BridgeConfig;

/// A task's attachment to its network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attachment {
    pub interface: Interface,
    /// IDs of the task's security groups. If empty, all traffic is allowed.
    pub security_groups: Vec<String>,
}

/// The task networks on this host and the tasks attached to them.
#[derive(Debug)]
pub struct TaskNetworks {
    /// Identifies this agent's rules in the kernel. Each agent on a host has a different owner.
    owner: PathBuf,
    /// Settings common to all bridges.
    config: BridgeConfig,
    is_filtering: bool,
    /// The current security groups, or `None` until they have been received.
    security_groups: watch::Sender<Option<Arc<SecurityGroups>>>,
    bridges: Mutex<BTreeMap<Ipv4Net, Arc<Bridge>>>,
    /// The other hosts in the overlay.
    peers: Mutex<OverlayPeers>,
    attached: Mutex<BTreeMap<TaskKey, Attachment>>,
    /// Monitors the firewall rules, including those for the `bridge` network mode.
    _firewall: FirewallMonitor,
}

impl TaskNetworks {
    /// Opens the networks for an owner with the given existing tasks, and probes whether the kernel can
    /// enforce security groups.
    pub async fn open(owner: PathBuf, config: BridgeConfig, attached: BTreeMap<TaskKey, Attachment>) -> Self {
        let probed = tokio::task::spawn_blocking(filter::probe).await;
        let probed = probed.unwrap_or_else(|err| Err(err.into()));
        if let Err(reason) = &probed {
            tracing::warn!(%reason,
                "security groups cannot be enforced; this host will not accept tasks that require them"
            );
        }
        let monitored = config.clone();
        Self {
            owner,
            config,
            is_filtering: probed.is_ok(),
            security_groups: watch::Sender::new(None),
            bridges: Mutex::default(),
            peers: Mutex::default(),
            attached: Mutex::new(attached),
            _firewall: FirewallMonitor::start(move || firewall::expected(&monitored)),
        }
    }

    /// Returns whether security groups are enforced on this host.
    pub fn is_filtering(&self) -> bool {
        self.is_filtering
    }

    /// Adds a task's interface to the network namespace of process `pid`, with its security groups enforced
    /// from the start. The call is idempotent.
    pub async fn connect(
        &self,
        task: &TaskKey,
        attachment: Attachment,
        pid: u32,
    ) -> Result<(), NetworkError> {
        let Attachment { interface, security_groups: groups } = attachment.clone();
        self.attached.lock().insert(task.clone(), attachment);
        let bridge = self.bridge(subnet(&interface)?);
        bridge.install_rules(&task.0, TaskEndpoint { address: interface.address, groups }).await?;
        bridge.connect(pid, &task.0, Some(interface.address)).await?;
        // Local traffic works without the overlay.
        if let Err(error) = self.sync_peers(&bridge).await {
            tracing::warn!(%error, "failed to set up the overlay; tasks cannot reach tasks on other hosts");
        }
        Ok(())
    }

    /// Disconnects a task from its network, making its address unreachable.
    pub async fn disconnect(&self, task: &TaskKey) -> Result<(), NetworkError> {
        let attached = self.attached.lock().get(task).cloned();
        let Some(attached) = attached else { return Ok(()) };
        self.bridge(subnet(&attached.interface)?).disconnect(&task.0).await?;
        self.attached.lock().remove(task);
        Ok(())
    }

    /// Connects this host to the other hosts of a network, and accepts its VXLAN packets only from them.
    pub async fn join_network(&self, network: &TaskNetwork) -> Result<(), NetworkError> {
        let subnet = Ipv4Net::new(network.address, network.prefix)?;
        let local_addresses = addresses(&netlink()?).await?;
        let hosts: BTreeSet<Ipv4Addr> = network.hosts.iter().copied().collect();
        let (local, others): (BTreeSet<Ipv4Addr>, _) =
            hosts.iter().partition(|entry| local_addresses.contains(entry));
        // A loopback-only installation reports no host addresses. It must not clear the peer list of
        // another installation on the same host.
        let is_on_loopback = hosts.is_empty() && *self.peers.lock() == OverlayPeers::default();
        // Install the filter first, so that the port is never open without it.
        if !is_on_loopback
            && let Err(error) = firewall::peers::update(self.config.clone(), subnet, hosts).await
        {
            if self.is_filtering {
                return Err(error);
            }
            // This host does not enforce security groups, so unfiltered packets cannot bypass any.
            tracing::warn!(%error, "the VXLAN port accepts packets from any sender");
        }
        *self.peers.lock() = OverlayPeers { source: local.first().copied(), hosts: others };
        self.sync_peers(&self.bridge(subnet)).await
    }

    /// Applies new security groups.
    pub async fn apply_security_groups(&self, groups: Arc<SecurityGroups>) -> Result<(), NetworkError> {
        self.security_groups.send_replace(Some(groups));
        // Bridges of tasks from before a restart may not be loaded yet.
        let subnets: BTreeSet<Ipv4Net> =
            self.attached.lock().values().filter_map(|entry| subnet(&entry.interface).ok()).collect();
        for subnet in subnets {
            self.bridge(subnet);
        }
        let bridges: Vec<Arc<Bridge>> = self.bridges.lock().values().cloned().collect();
        for bridge in bridges {
            bridge.update_rules().await?;
        }
        Ok(())
    }

    /// Connects a bridge to the current overlay peers.
    async fn sync_peers(&self, bridge: &Bridge) -> Result<(), NetworkError> {
        let peers = self.peers.lock().clone();
        bridge.span(&peers).await
    }

    /// Returns the bridge of a network. Its name is derived from the subnet, so all agents on this host that
    /// serve the network share it.
    fn bridge(&self, subnet: Ipv4Net) -> Arc<Bridge> {
        let create = || {
            let config = BridgeConfig { name: bridge_name(subnet), subnet, ..self.config.clone() };
            let filter = self.is_filtering.then(|| {
                let endpoints = self.endpoints(subnet);
                Filter::new(&self.owner, self.security_groups.subscribe(), endpoints)
            });
            Arc::new(Bridge::with_overlay(config, filter))
        };
        Arc::clone(self.bridges.lock().entry(subnet).or_insert_with(create))
    }

    /// Returns the endpoints of the tasks attached to a network.
    fn endpoints(&self, subnet: Ipv4Net) -> Vec<(String, TaskEndpoint)> {
        let attached = self.attached.lock();
        let members = attached.iter().filter(|(_, entry)| entry.interface.network == subnet.network());
        let endpoint = |entry: &Attachment| TaskEndpoint {
            address: entry.interface.address,
            groups: entry.security_groups.clone(),
        };
        members.map(|(task, entry)| (task.0.clone(), endpoint(entry))).collect()
    }
}

fn subnet(interface: &Interface) -> Result<Ipv4Net, NetworkError> {
    Ok(Ipv4Net::new(interface.network, interface.prefix)?)
}
