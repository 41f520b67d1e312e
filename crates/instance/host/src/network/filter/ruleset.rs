//! Which rules the kernel should have, as values.
//!
//! For each task there is one chain for what reaches it and one for what it begins, shared by tasks that are in the same groups.
//! What is said here of packets is what the kernel does with each: what answers comes through, everything else must be allowed
//! now, so that a rule that was taken away ends connections that it allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use barque_runtime::{SecurityGroups, Traffic, TrafficPeer, TrafficRule};

/// A task on this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Place {
    /// Its address.
    pub(crate) address: Ipv4Addr,
    /// Ids of its security groups; none lets everything through.
    pub(crate) groups: Vec<String>,
}

/// The rules for all tasks of this machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Ruleset {
    /// Addresses and names of chains for what reaches tasks and what they begin, by the name of the task's port.
    pub(super) ports: BTreeMap<String, Port>,
    /// Rules by the name of their chain.
    pub(super) chains: BTreeMap<String, Vec<Rule>>,
    /// Addresses by the name of their set.
    pub(super) sets: BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
}

/// The port of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Port {
    pub(super) address: Ipv4Addr,
    /// The chain for what reaches the task and the one for what it begins, unless both may be anything.
    pub(super) chains: Option<[String; 2]>,
}

/// Lets through what all of it fits; without a word about them, everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Rule {
    /// Whether it looks at the destination; else at the source.
    pub(super) is_egress: bool,
    pub(super) traffic: Traffic,
    pub(super) peer: TrafficPeer,
}

impl Ruleset {
    /// What tasks need, by the names of their ports.
    pub(super) fn of(places: &BTreeMap<String, Place>, groups: &SecurityGroups) -> Self {
        let mut ruleset = Self::default();
        for (port, place) in places {
            let chains = (!place.groups.is_empty())
                .then(|| [false, true].map(|is_egress| ruleset.chain(&place.groups, groups, is_egress)));
            ruleset.ports.insert(port.clone(), Port { address: place.address, chains });
        }
        ruleset
    }

    /// The chain of tasks in these groups.
    fn chain(&mut self, of: &[String], groups: &SecurityGroups, is_egress: bool) -> String {
        let ids: BTreeSet<&str> = of.iter().map(|id| id.trim_start_matches("sg-")).collect();
        let name = ids
            .into_iter()
            .fold(if is_egress { "out" } else { "in" }.to_owned(), |name, id| format!("{name}-{id}"));
        if self.chains.contains_key(&name) {
            return name;
        }
        let rules = of.iter().filter_map(|id| groups.rules.get(id)).flatten();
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

/// As `nft` writes it.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.traffic {
            Traffic::All => {}
            Traffic::Icmp => f.write_str("ip protocol icmp ")?,
            Traffic::Ports(protocol, first, last) => {
                write!(f, "{} dport {first}-{last} ", format!("{protocol:?}").to_lowercase())?;
            }
        }
        let end = if self.is_egress { "daddr" } else { "saddr" };
        match &self.peer {
            TrafficPeer::Addresses(first, prefix) => write!(f, "ip {end} {first}/{prefix} accept"),
            TrafficPeer::Group(id) => write!(f, "ip {end} @{id} accept"),
        }
    }
}
