//! The networks of tasks with interfaces of their own, as far as they are on this machine: a bridge for each, which is one unless the
//! masters have changed the network.
//!
//! Who runs the containers does not matter here: a task is a process whose network is to have the interface.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use barque_runtime::{Interface, SecurityGroups, TaskKey, TaskNetwork};
use ipnet::Ipv4Net;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::Bridge;
use super::filter::{self, Filter, Place};
use super::firewall::{self, FirewallMonitor};
use super::interface::bridge_name;
use super::overlay::Span;
use crate::NetworkError;
use crate::netns::{addresses, netlink};
use crate::network::BridgeConfig;

/// What a task has in its network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attachment {
    pub interface: Interface,
    /// Ids of its security groups; none lets everything through.
    pub security_groups: Vec<String>,
}

/// The networks, and who is in them.
#[derive(Debug)]
pub struct TaskNetworks {
    /// Names the rules of these tasks in the kernel: agents that share a machine have different ones.
    owner: PathBuf,
    /// What all their bridges have in common.
    config: BridgeConfig,
    is_filtering: bool,
    /// What security groups allow; `None` until somebody has said it.
    allowed: watch::Sender<Option<Arc<SecurityGroups>>>,
    bridges: Mutex<BTreeMap<Ipv4Net, Arc<Bridge>>>,
    /// The machines that have such tasks.
    span: Mutex<Span>,
    attached: Mutex<BTreeMap<TaskKey, Attachment>>,
    /// Covers the bridge of network mode `bridge` too.
    _firewall: FirewallMonitor,
}

impl TaskNetworks {
    /// For an owner that has these tasks already. Tries whether the kernel can keep from tasks what their security groups do not allow.
    pub async fn open(owner: PathBuf, config: BridgeConfig, attached: BTreeMap<TaskKey, Attachment>) -> Self {
        let probed = tokio::task::spawn_blocking(filter::probe).await;
        let probed = probed.unwrap_or_else(|err| Err(err.into()));
        if let Err(reason) = &probed {
            tracing::warn!(%reason,
                "this machine takes no tasks whose security groups keep anything from them"
            );
        }
        let monitored = config.clone();
        Self {
            owner,
            config,
            is_filtering: probed.is_ok(),
            allowed: watch::Sender::new(None),
            bridges: Mutex::default(),
            span: Mutex::default(),
            attached: Mutex::new(attached),
            _firewall: FirewallMonitor::start(move || firewall::expected(&monitored)),
        }
    }

    /// Whether security groups hold here.
    pub fn is_filtering(&self) -> bool {
        self.is_filtering
    }

    /// Gives the network of process `pid` the interface of its task. Nothing reaches it but what its security groups allow. What is
    /// connected stays as it is.
    pub async fn connect(
        &self,
        task: &TaskKey,
        attachment: Attachment,
        pid: u32,
    ) -> Result<(), NetworkError> {
        let Attachment { interface, security_groups: groups } = attachment.clone();
        self.attached.lock().insert(task.clone(), attachment);
        let bridge = self.bridge(subnet(&interface)?);
        bridge.guard(&task.0, Place { address: interface.address, groups }).await?;
        bridge.connect(pid, &task.0, Some(interface.address)).await?;
        // What is on this machine works without the others.
        if let Err(error) = self.span(&bridge).await {
            tracing::warn!(%error, "tasks cannot reach those of other machines");
        }
        Ok(())
    }

    /// Takes a task off its network. Nothing answers at its address any more.
    pub async fn disconnect(&self, task: &TaskKey) -> Result<(), NetworkError> {
        let attached = self.attached.lock().get(task).cloned();
        let Some(attached) = attached else { return Ok(()) };
        self.bridge(subnet(&attached.interface)?).disconnect(&task.0).await?;
        self.attached.lock().remove(task);
        Ok(())
    }

    /// Connects this machine with the others of a network, and accepts its VXLAN packets from no other senders.
    pub async fn join(&self, network: &TaskNetwork) -> Result<(), NetworkError> {
        let subnet = Ipv4Net::new(network.first, network.prefix)?;
        let own = addresses(&netlink()?).await?;
        let machines: BTreeSet<Ipv4Addr> = network.machines.iter().copied().collect();
        let (local, others): (BTreeSet<Ipv4Addr>, _) = machines.iter().partition(|it| own.contains(it));
        // An installation on loopback has no addresses, and must not empty the list of another one on the same host.
        let is_on_loopback = machines.is_empty() && *self.span.lock() == Span::default();
        // The filter comes first, so that the port is never open without it.
        if !is_on_loopback
            && let Err(error) = firewall::peers::update(self.config.clone(), subnet, machines).await
        {
            if self.is_filtering {
                return Err(error);
            }
            // Such a kernel enforces no security groups either, so there are none to bypass.
            tracing::warn!(%error, "the VXLAN port accepts packets from any sender");
        }
        *self.span.lock() = Span { source: local.first().copied(), others };
        self.span(&self.bridge(subnet)).await
    }

    /// From now on security groups allow this.
    pub async fn secure(&self, groups: Arc<SecurityGroups>) -> Result<(), NetworkError> {
        self.allowed.send_replace(Some(groups));
        // The bridges of tasks that were here before may not be known yet.
        let subnets: BTreeSet<Ipv4Net> =
            self.attached.lock().values().filter_map(|it| subnet(&it.interface).ok()).collect();
        for subnet in subnets {
            self.bridge(subnet);
        }
        let bridges: Vec<Arc<Bridge>> = self.bridges.lock().values().cloned().collect();
        for bridge in bridges {
            bridge.follow().await?;
        }
        Ok(())
    }

    /// Connects a bridge with other machines.
    async fn span(&self, bridge: &Bridge) -> Result<(), NetworkError> {
        let span = self.span.lock().clone();
        bridge.span(&span).await
    }

    /// The bridge of a network. Its name follows from its addresses: every agent of this machine that serves the same network uses the
    /// same one.
    fn bridge(&self, subnet: Ipv4Net) -> Arc<Bridge> {
        let make = || {
            let config = BridgeConfig { name: bridge_name(subnet), subnet, ..self.config.clone() };
            let filter = self.is_filtering.then(|| {
                let places = self.places(subnet);
                Filter::new(&self.owner, self.allowed.subscribe(), places)
            });
            Arc::new(Bridge::spanning(config, filter))
        };
        Arc::clone(self.bridges.lock().entry(subnet).or_insert_with(make))
    }

    /// Tasks that have their interface in a network.
    fn places(&self, subnet: Ipv4Net) -> Vec<(String, Place)> {
        let attached = self.attached.lock();
        let inside = attached.iter().filter(|(_, it)| it.interface.network == subnet.network());
        let place =
            |it: &Attachment| Place { address: it.interface.address, groups: it.security_groups.clone() };
        inside.map(|(task, it)| (task.0.clone(), place(it))).collect()
    }
}

fn subnet(interface: &Interface) -> Result<Ipv4Net, NetworkError> {
    Ok(Ipv4Net::new(interface.network, interface.prefix)?)
}
