//! The local part of the VPCs, each of which has one bridge.
//!
//! This module is independent of the container runtime: a task is any process whose network namespace needs
//! the interface.

mod encryption;
mod managed;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use barque_runtime::{Interface, SecurityGroups, TaskKey, TaskNetwork, WireGuardKey};
use ipnet::Ipv4Net;
use parking_lot::Mutex;
use tokio::sync::watch;

use self::encryption::Encryption;
use super::bridge::{duplicate, limit_routes, with_timeout};
use super::filter::{self, Filter, TaskEndpoint, Vpc};
use super::firewall::peers::Senders;
use super::firewall::{self, FirewallMonitor};
use super::interface::bridge_name;
use super::overlay::{self, OverlayPeers};
use super::{Bridge, host_access, router};
use crate::NetworkError;
use crate::netns::{addresses, netlink, open_netns, run_in_netns};
use crate::network::{BridgeConfig, NetworkLock};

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
    bridges: Mutex<BTreeMap<Vpc, Arc<Bridge>>>,
    /// Connects the routers of the VPCs to the host.
    transit: Bridge,
    /// The other hosts in the overlay.
    peers: Mutex<OverlayPeers>,
    encryption: Encryption,
    attached: Mutex<BTreeMap<TaskKey, Attachment>>,
    /// Monitors the firewall rules, including those for the `bridge` network mode.
    _firewall: FirewallMonitor,
    _in_use: Option<NetworkLock>,
}

impl TaskNetworks {
    /// Opens the networks for an owner with the given existing tasks, and probes whether the kernel can
    /// enforce security groups.
    pub async fn open(owner: PathBuf, config: BridgeConfig, attached: BTreeMap<TaskKey, Attachment>) -> Self {
        let in_use = NetworkLock::shared().await;
        if let Err(error) = firewall::forwarding::update_sources(config.clone(), &owner).await {
            tracing::warn!(%error, "failed to apply `routed_sources`");
        }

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
            transit: router::transit_bridge(&config),
            encryption: Encryption::open(&config.state).await,
            config,
            is_filtering: probed.is_ok(),
            security_groups: watch::Sender::new(None),
            bridges: Mutex::default(),
            peers: Mutex::default(),
            attached: Mutex::new(attached),
            _firewall: FirewallMonitor::start(move || firewall::expected(&monitored)),
            _in_use: in_use,
        }
    }

    /// Returns whether security groups are enforced on this host.
    pub fn is_filtering(&self) -> bool {
        self.is_filtering
    }

    /// Returns this host's public key, or `None` if its kernel lacks WireGuard or its tunnel has failed.
    pub fn wireguard_key(&self) -> Option<WireGuardKey> {
        self.encryption.public_key()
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
        let namespace = open_netns(pid).map_err(|source| NetworkError::OpenNamespace { pid, source })?;
        let _retained = self.retain_vpc(&interface).await?;
        self.attached.lock().insert(task.clone(), attachment);
        let endpoint = TaskEndpoint { address: interface.address, groups };
        self.bridge(Vpc::of(&interface)?).install_rules(&task.0, endpoint).await?;
        self.attach(&task.0, &interface, namespace).await
    }

    /// Disconnects a task from its network, making its address unreachable.
    pub async fn disconnect(&self, task: &TaskKey) -> Result<(), NetworkError> {
        let attached = self.attached.lock().get(task).cloned();
        let Some(attached) = attached else { return Ok(()) };
        self.bridge(Vpc::of(&attached.interface)?).disconnect(&task.0).await?;
        self.attached.lock().remove(task);
        if attached.interface.vpc.is_some()
            && let Err(error) = self.remove_unused_vpcs().await
        {
            tracing::warn!(%error, "failed to remove the switch of an unused VPC");
        }
        Ok(())
    }

    /// Connects this host to the other hosts of a network, and accepts its VXLAN packets only from them.
    pub async fn join_network(&self, network: &TaskNetwork) -> Result<(), NetworkError> {
        let subnet = Ipv4Net::new(network.address, network.prefix)?;
        let hosts: BTreeSet<Ipv4Addr> = network.hosts.iter().copied().collect();
        let is_encrypted = network.keys.is_some();
        // A loopback-only installation reports no host addresses. It must not clear the peer list of
        // another installation on the same host.
        let is_on_loopback = hosts.is_empty()
            && !is_encrypted
            && self.encryption.is_off()
            && *self.peers.lock() == OverlayPeers::default();
        if !is_on_loopback {
            // Install the filter first, so that the port is never open without it.
            let senders = Senders { hosts: hosts.clone(), is_encrypted };
            let filtered = firewall::peers::update(self.config.clone(), subnet, senders).await;
            let tunneled = with_timeout(self.encryption.apply(network, subnet)).await;
            let outcome = match filtered {
                Err(error) if self.is_filtering || is_encrypted => Err(error),
                // This host does not enforce security groups, so unfiltered packets cannot bypass any.
                Err(error) => {
                    tracing::warn!(%error, "the VXLAN port accepts packets from any sender");
                    tunneled
                }
                Ok(()) => tunneled,
            };
            self.encryption.record(is_encrypted, outcome)?;
        }

        let local_addresses = addresses(&netlink()?).await?;
        let (local, others): (BTreeSet<Ipv4Addr>, _) =
            hosts.iter().partition(|entry| local_addresses.contains(entry));
        let source = local.first().copied();
        let has_peers = !others.is_empty();
        *self.peers.lock() = OverlayPeers { source, hosts: others };
        let default_bridge = self.bridge(Vpc { id: None, range: subnet });
        // An installation without `awsvpc` tasks may route the same range elsewhere.
        if let Some(host) = source.filter(|_| has_peers && network.is_used) {
            let connect = async {
                default_bridge.ensure().await?;
                host_access::connect(&self.config, subnet, host).await
            };
            if let Err(error) = with_timeout(connect).await {
                tracing::warn!(%error, "this host and its bridge containers cannot reach tasks on other hosts");
            }
        }
        let mut outcome = Ok(());
        for (vpc, bridge) in self.loaded_bridges() {
            outcome = outcome.and(self.sync_peers(vpc, &bridge).await);
        }
        outcome
    }

    /// Applies new security groups and routes, and creates and removes the interfaces that belong to no task.
    /// Returns the first error after trying everything.
    pub async fn apply_security_groups(&self, groups: Arc<SecurityGroups>) -> Result<(), NetworkError> {
        // A port must be gone before its rules are.
        let mut outcome = self.remove_stale_interfaces(&groups).await;
        self.security_groups.send_replace(Some(Arc::clone(&groups)));
        // Bridges of interfaces from before a restart may not be loaded yet.
        for vpc in self.used_vpcs() {
            self.bridge(vpc);
        }
        for (vpc, bridge) in self.loaded_bridges() {
            outcome = outcome.and(bridge.update_rules().await);
            if vpc.id.is_some() {
                outcome = outcome.and(self.sync_peers(vpc, &bridge).await);
            }
        }
        for (id, interface) in &groups.interfaces {
            outcome = outcome.and(self.create_interface(id, &interface.interface).await);
        }
        outcome.and(self.remove_unused_vpcs().await)
    }

    /// Connects a namespace to its VPC. The rules for its port must be installed.
    async fn attach(&self, id: &str, interface: &Interface, namespace: File) -> Result<(), NetworkError> {
        let vpc = Vpc::of(interface)?;
        let bridge = self.bridge(vpc);
        let mtu_bytes = self.encryption.task_mtu_bytes()?;
        bridge.connect_namespace(duplicate(&namespace)?, id, Some(interface.address)).await?;
        if let Some(mtu_bytes) = mtu_bytes {
            run_in_netns(namespace, move || limit_routes(mtu_bytes)).await?;
        }
        if let Some(id) = vpc.id.filter(|_| self.config.outbound) {
            router::connect(&self.config, &self.transit, id, self.vni(vpc).ok_or(NetworkError::VpcUnknown)?)
                .await?;
        }
        // Local traffic works without the overlay.
        if let Err(error) = self.sync_peers(vpc, &bridge).await {
            tracing::warn!(%error, "failed to set up the overlay; tasks cannot reach tasks on other hosts");
        }
        Ok(())
    }

    /// Waits until the masters have described an interface of a VPC other than the default one, and returns a
    /// lock that keeps the VPC's switch from being removed.
    async fn retain_vpc(&self, interface: &Interface) -> Result<Option<File>, NetworkError> {
        let Some(id) = interface.vpc else { return Ok(None) };
        let is_listed = |groups: &Option<Arc<SecurityGroups>>| {
            let vpc = groups.as_ref().and_then(|groups| groups.vpcs.get(&id));
            vpc.is_some_and(|vpc| vpc.has_egress.contains_key(&interface.address))
        };
        let mut updates = self.security_groups.subscribe();
        let listed = tokio::time::timeout(filter::SECURITY_GROUPS_TIMEOUT, updates.wait_for(is_listed));
        if !(self.is_filtering && listed.await.is_ok_and(|listed| listed.is_ok())) {
            return Err(NetworkError::VpcUnknown);
        }
        router::retain(&self.config).await.map(Some)
    }

    /// Removes the switches and routers of the VPCs in which this host no longer has interfaces.
    async fn remove_unused_vpcs(&self) -> Result<(), NetworkError> {
        let unused = || {
            let used: Vec<String> =
                self.used_vpcs().iter().filter_map(|vpc| vpc.id.map(router::switch_name)).collect();
            router::list(&self.config).into_iter().filter(move |name| !used.contains(name))
        };
        // Until the masters have listed the interfaces that belong to no task, any VPC may be in use.
        if self.security_groups.borrow().is_none() || unused().next().is_none() {
            return Ok(());
        }
        let _locked = router::exclude(&self.config).await?;
        for name in unused() {
            self.bridges.lock().retain(|vpc, _| vpc.id.is_none_or(|id| router::switch_name(id) != name));
            router::remove_if_unused(&self.config, &name).await?;
        }
        Ok(())
    }

    /// Returns the VPCs in which this agent has interfaces.
    fn used_vpcs(&self) -> BTreeSet<Vpc> {
        let groups = self.security_groups.borrow().clone().unwrap_or_default();
        let managed = groups.interfaces.values().map(|managed| &managed.interface);
        let attached = self.attached.lock();
        attached
            .values()
            .map(|entry| &entry.interface)
            .chain(managed)
            .filter_map(|each| Vpc::of(each).ok())
            .collect()
    }

    fn loaded_bridges(&self) -> Vec<(Vpc, Arc<Bridge>)> {
        self.bridges.lock().iter().map(|(vpc, bridge)| (*vpc, Arc::clone(bridge))).collect()
    }

    /// Returns the VXLAN ID of a VPC, if it is known.
    fn vni(&self, vpc: Vpc) -> Option<u32> {
        let Some(id) = vpc.id else { return Some(overlay::vni(vpc.range)) };
        Some(self.security_groups.borrow().as_ref()?.vpcs.get(&id)?.vni)
    }

    /// Connects a bridge to the current overlay peers.
    async fn sync_peers(&self, vpc: Vpc, bridge: &Bridge) -> Result<(), NetworkError> {
        let Some(vni) = self.vni(vpc) else { return Ok(()) };
        let peers = self.peers.lock().clone();
        bridge.span(&peers, vni).await
    }

    /// Returns the bridge of a VPC. Its name is derived from the VPC, so all agents on this host that serve the
    /// VPC share it.
    fn bridge(&self, vpc: Vpc) -> Arc<Bridge> {
        let create = || {
            let name = vpc.id.map_or_else(|| bridge_name(vpc.range), router::switch_name);
            let router = vpc.id.map(|_| router::namespace(&self.config, &name));
            let config = BridgeConfig { name, subnet: vpc.range, ..self.config.clone() };
            let filter = self.is_filtering.then(|| {
                Filter::new(&self.owner, self.security_groups.subscribe(), self.endpoints(vpc)).in_vpc(vpc)
            });
            let bridge = Bridge::with_overlay(config, filter);
            Arc::new(match router {
                Some(router) => bridge.behind(router),
                None => bridge,
            })
        };
        Arc::clone(self.bridges.lock().entry(vpc).or_insert_with(create))
    }

    /// Returns the endpoints of the tasks attached to a VPC.
    fn endpoints(&self, vpc: Vpc) -> Vec<(String, TaskEndpoint)> {
        let attached = self.attached.lock();
        let members =
            attached.iter().filter(|(_, entry)| Vpc::of(&entry.interface).is_ok_and(|own| own == vpc));
        let endpoint = |entry: &Attachment| TaskEndpoint {
            address: entry.interface.address,
            groups: entry.security_groups.clone(),
        };
        members.map(|(task, entry)| (task.0.clone(), endpoint(entry))).collect()
    }
}
