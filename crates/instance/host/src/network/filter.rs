//! Enforces security groups with nftables.
//!
//! The rules live in the namespace of the task bridge (`switch`), where no task can change them, and they
//! persist if the agent dies. A restarted agent replaces all rules once it has received the current security
//! groups.

mod diff;
mod ruleset;
mod transaction;

pub(crate) use ruleset::{TaskEndpoint, Vpc};
pub(crate) use transaction::{
    FaultTable, Position, Transaction, UdpFlow, delete_udp_flows, fault_tables, has_chain, mentions,
    remove_rules, remove_tables,
};

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{Protocol, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, watch};

use super::interface::port_name;
use super::switch::Switch;
use crate::NetworkError;
use crate::netns::run_in_new_netns;
use ruleset::Ruleset;

/// Exists once `br_netfilter` is loaded, which passes bridged traffic to the IP netfilter hooks.
const BRIDGE_HOOKS: &str = "/proc/sys/net/bridge";

/// Timeout for receiving the security groups. A master sends them before any assignment, so they are missing
/// only if the agent has no master.
pub(super) const SECURITY_GROUPS_TIMEOUT: Duration = Duration::from_secs(10);

/// The rules for one agent's tasks on one bridge.
#[derive(Debug)]
pub(crate) struct Filter {
    /// Name of the nftables tables. Each agent on a host has its own.
    table: String,
    /// The current security groups, or `None` until they have been received.
    security_groups: watch::Receiver<Option<Arc<SecurityGroups>>>,
    /// The VPC of the bridge, which determines egress and the interfaces that belong to no task.
    vpc: Option<Vpc>,
    state: Mutex<FilterState>,
}

#[derive(Debug, Default)]
struct FilterState {
    /// Task endpoints by bridge port name.
    endpoints: BTreeMap<String, TaskEndpoint>,
    /// The namespace inode and the ruleset installed in it, or `None` if unknown.
    installed: Option<(u64, Ruleset)>,
}

impl Filter {
    /// Creates the filter for the runtime in directory `owner`, with its existing `tasks`.
    pub(crate) fn new(
        owner: &Path,
        security_groups: watch::Receiver<Option<Arc<SecurityGroups>>>,
        tasks: impl IntoIterator<Item = (String, TaskEndpoint)>,
    ) -> Self {
        let table = owner_name(owner);
        let endpoints = tasks.into_iter().map(|(task, endpoint)| (port_name(&task), endpoint)).collect();
        Self {
            table,
            security_groups,
            vpc: None,
            state: Mutex::new(FilterState { endpoints, ..FilterState::default() }),
        }
    }

    /// Sets the VPC of the bridge.
    pub(super) fn in_vpc(self, vpc: Vpc) -> Self {
        Self { vpc: Some(vpc), ..self }
    }

    /// Waits for the security groups if the new task or an existing one belongs to any. Otherwise rules would
    /// be installed for those tasks without knowing what is allowed.
    pub(super) async fn wait_for_security_groups(&self, endpoint: &TaskEndpoint) -> Result<(), NetworkError> {
        let state = self.state.lock().await;
        if endpoint.groups.is_empty() && state.endpoints.values().all(|endpoint| endpoint.groups.is_empty()) {
            return Ok(());
        }
        drop(state);
        let mut security_groups = self.security_groups.clone();
        let received =
            tokio::time::timeout(SECURITY_GROUPS_TIMEOUT, security_groups.wait_for(Option::is_some)).await;
        let is_known = received.is_ok_and(|received| received.is_ok());
        is_known.then_some(()).ok_or(NetworkError::SecurityGroupsUnknown)
    }

    /// Adds a task and installs its rules. Call this before creating its port.
    pub(super) async fn add_task(
        &self,
        switch: &Switch,
        task: &str,
        endpoint: TaskEndpoint,
    ) -> Result<(), NetworkError> {
        let mut state = self.state.lock().await;
        state.endpoints.insert(port_name(task), endpoint);
        self.install(&mut state, switch).await
    }

    /// Removes a task whose port has been removed.
    pub(super) async fn remove_task(&self, switch: &Switch, task: &str) -> Result<(), NetworkError> {
        let mut state = self.state.lock().await;
        // The rules cannot be rebuilt before the security groups are known. A stale entry without a port is
        // harmless.
        if state.endpoints.remove(&port_name(task)).is_none() || state.installed.is_none() {
            return Ok(());
        }
        self.install(&mut state, switch).await
    }

    /// Removes a task whose whole network no longer exists, such as after a reboot.
    pub(super) async fn discard_task(&self, task: &str) {
        self.state.lock().await.endpoints.remove(&port_name(task));
    }

    /// Applies changed security groups.
    pub(super) async fn update(&self, switch: &Switch) -> Result<(), NetworkError> {
        let mut state = self.state.lock().await;
        self.install(&mut state, switch).await
    }

    /// Reconciles the kernel's rules with the desired ruleset.
    async fn install(&self, state: &mut FilterState, switch: &Switch) -> Result<(), NetworkError> {
        let namespace = switch.namespace().and_then(|file| file.metadata().ok()).map(|file| file.ino());
        let namespace = namespace.ok_or(NetworkError::MissingSwitch)?;
        let security_groups = self.security_groups.borrow().clone().unwrap_or_default();
        let managed = security_groups.interfaces.iter();
        let managed =
            managed.filter(|(_, each)| Vpc::of(&each.interface).is_ok_and(|vpc| Some(vpc) == self.vpc));
        let mut endpoints = state.endpoints.clone();
        endpoints.extend(managed.map(|(id, each)| {
            (
                port_name(id),
                TaskEndpoint { address: each.interface.address, groups: each.security_groups.clone() },
            )
        }));
        let desired = Ruleset::build(&endpoints, &security_groups, self.vpc);
        // Treat the installed rules as unknown until the commit succeeds.
        let installed = state.installed.take().filter(|(endpoint, _)| *endpoint == namespace);
        let mut transaction = Transaction::new(&self.table);
        diff::apply_diff(&mut transaction, installed.as_ref().map(|(_, ruleset)| ruleset), &desired);
        let rejected = NetworkError::install_rules("the rules of the security groups");
        switch.run(move || async move { transaction.commit().map_err(rejected) }).await?;
        state.installed = Some((namespace, desired));
        Ok(())
    }
}

/// Returns a name that is unique to the runtime in directory `owner`.
pub(super) fn owner_name(owner: &Path) -> String {
    let digest = Sha256::digest(owner.as_os_str().as_encoded_bytes());
    format!("barque-{}", hex::encode(digest.get(..8).unwrap_or_default()))
}

/// Checks whether this host can enforce security groups, by installing sample rules in a temporary namespace.
///
/// # Errors
///
/// Returns an error if `br_netfilter` is unavailable or the kernel rejects the nftables rules.
pub fn probe() -> Result<(), NetworkError> {
    if !Path::new(BRIDGE_HOOKS).exists() {
        // Nothing else loads the module automatically.
        let _ = Command::new("modprobe").arg("br_netfilter").status();
        // Loading the module enables filtering on all bridges, so the host firewall could start dropping
        // traffic on unrelated ones. Barque's bridges opt in individually.
        let _ = disable_global_bridge_filtering(Path::new(BRIDGE_HOOKS));
    }
    if !Path::new(BRIDGE_HOOKS).exists() {
        return Err(NetworkError::MissingBridgeNetfilter);
    }
    let result = run_in_new_netns(|| {
        let mut transaction = Transaction::new("barque-probe");
        diff::apply_diff(&mut transaction, None, &sample());
        transaction.commit()
    });
    result.map_err(NetworkError::install_rules("nftables test rules"))
}

/// Disables netfilter for bridges by default, so that each bridge must opt in.
fn disable_global_bridge_filtering(hooks: &Path) -> io::Result<()> {
    for family in ["arptables", "ip6tables", "iptables"] {
        fs::write(hooks.join(format!("bridge-nf-call-{family}")), "0")?;
    }
    Ok(())
}

/// Returns a ruleset that contains every kind of rule.
fn sample() -> Ruleset {
    let peers = [TrafficPeer::Addresses([10, 0, 0, 0].into(), 8), TrafficPeer::Group("sg-0".to_owned())];
    let traffic = [Traffic::All, Traffic::Icmp, Traffic::Ports(Protocol::Tcp, 80, 90)];
    let rules = [false, true].into_iter().flat_map(|is_egress| {
        let rules_for = |peer: &TrafficPeer| {
            traffic.map(|traffic| TrafficRule { is_egress, traffic, peer: peer.clone() })
        };
        peers.iter().flat_map(rules_for).collect::<Vec<_>>()
    });
    let groups = SecurityGroups {
        rules: BTreeMap::from([("sg-0".to_owned(), rules.collect())]),
        ..Default::default()
    };
    let endpoint = TaskEndpoint { address: [10, 0, 0, 4].into(), groups: vec!["sg-0".to_owned()] };
    Ruleset::build(&BTreeMap::from([("bq0".to_owned(), endpoint)]), &groups, None)
}

#[cfg(test)]
mod tests;
