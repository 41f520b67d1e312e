//! The desired nftables rules, as plain data.
//!
//! Each task has an ingress chain and an egress chain, shared by all tasks in the same groups. Reply packets
//! are always accepted. Every other packet is checked against the current rules, so revoking a rule also ends
//! the connections that it allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use barque_runtime::{SecurityGroups, Traffic, TrafficPeer, TrafficRule};

/// The network endpoint of a task on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TaskEndpoint {
    /// The task's IP address.
    pub(crate) address: Ipv4Addr,
    /// IDs of the task's security groups. If empty, all traffic is allowed.
    pub(crate) groups: Vec<String>,
}

/// The rules for all tasks on this host.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Ruleset {
    /// Task addresses and chain names, by bridge port name.
    pub(super) ports: BTreeMap<String, Port>,
    /// Rules by chain name.
    pub(super) chains: BTreeMap<String, Vec<Rule>>,
    /// Member addresses by set name.
    pub(super) sets: BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
}

/// The bridge port of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Port {
    pub(super) address: Ipv4Addr,
    /// The ingress and egress chains, or `None` if the task is unfiltered.
    pub(super) chains: Option<[String; 2]>,
}

/// A rule that accepts packets matching all of its conditions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Rule {
    /// Whether `peer` matches the destination rather than the source.
    pub(super) is_egress: bool,
    pub(super) traffic: Traffic,
    pub(super) peer: TrafficPeer,
}

impl Ruleset {
    /// Builds the ruleset for tasks keyed by bridge port name.
    pub(super) fn build(endpoints: &BTreeMap<String, TaskEndpoint>, groups: &SecurityGroups) -> Self {
        let mut ruleset = Self::default();
        for (port, endpoint) in endpoints {
            let chains = (!endpoint.groups.is_empty())
                .then(|| [false, true].map(|is_egress| ruleset.chain(&endpoint.groups, groups, is_egress)));
            ruleset.ports.insert(port.clone(), Port { address: endpoint.address, chains });
        }
        ruleset
    }

    /// Returns the name of the chain for tasks in the given groups, adding the chain if necessary.
    fn chain(&mut self, group_ids: &[String], groups: &SecurityGroups, is_egress: bool) -> String {
        let ids: BTreeSet<&str> = group_ids.iter().map(|id| id.trim_start_matches("sg-")).collect();
        let name = ids
            .into_iter()
            .fold(if is_egress { "out" } else { "in" }.to_owned(), |name, id| format!("{name}-{id}"));
        if self.chains.contains_key(&name) {
            return name;
        }
        let rules = group_ids.iter().filter_map(|id| groups.rules.get(id)).flatten();
        let rules: BTreeSet<&TrafficRule> = rules.filter(|rule| rule.is_egress == is_egress).collect();
        for rule in &rules {
            if let TrafficPeer::Group(peer) = &rule.peer {
                let members = groups.members.get(peer).cloned().unwrap_or_default();
                self.sets.insert(peer.clone(), members);
            }
        }
        let rule = |rule: &TrafficRule| Rule { is_egress, traffic: rule.traffic, peer: rule.peer.clone() };
        self.chains.insert(name.clone(), rules.into_iter().map(rule).collect());
        name
    }
}

/// Formats the rule in `nft` syntax.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.traffic {
            Traffic::All => {}
            Traffic::Icmp => f.write_str("ip protocol icmp ")?,
            Traffic::Ports(protocol, first, last) => {
                write!(f, "{} dport {first}-{last} ", format!("{protocol:?}").to_lowercase())?;
            }
        }
        let address_field = if self.is_egress { "daddr" } else { "saddr" };
        match &self.peer {
            TrafficPeer::Addresses(first, prefix) => write!(f, "ip {address_field} {first}/{prefix} accept"),
            TrafficPeer::Group(id) => write!(f, "ip {address_field} @{id} accept"),
        }
    }
}
