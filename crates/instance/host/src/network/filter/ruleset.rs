//! The desired nftables rules, as plain data.
//!
//! Each task has an ingress chain and an egress chain, shared by all tasks in the same groups. Reply packets
//! are always accepted. Every other packet is checked against the current rules, so revoking a rule also ends
//! the connections that it allowed. The egress chain of an interface without a route to the outside has only the
//! parts of its rules that are inside the VPC.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use barque_runtime::{Interface, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use ipnet::Ipv4Net;

use crate::NetworkError;
use crate::network::host_access;

/// The VPC that a switch belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Vpc {
    /// See [`Interface::vpc`].
    pub(crate) id: Option<u64>,
    pub(crate) range: Ipv4Net,
}

impl Vpc {
    pub(crate) fn of(interface: &Interface) -> Result<Self, NetworkError> {
        Ok(Self { id: interface.vpc, range: Ipv4Net::new(interface.network, interface.prefix)? })
    }

    /// Returns whether an interface has no route to outside addresses. This holds until the masters say otherwise.
    fn isolates(self, address: Ipv4Addr, groups: &SecurityGroups) -> bool {
        self.id.is_some_and(|id| {
            groups.vpcs.get(&id).and_then(|vpc| vpc.has_egress.get(&address)) != Some(&true)
        })
    }

    /// Returns the part of `peer` that is inside the VPC.
    fn intersect(self, peer: &TrafficPeer) -> Option<TrafficPeer> {
        let TrafficPeer::Addresses(first, prefix) = *peer else { return Some(peer.clone()) };
        let block = Ipv4Net::new(first, prefix).ok()?;
        let inner = if block.contains(&self.range) { self.range } else { block };
        self.range.contains(&inner).then(|| TrafficPeer::Addresses(inner.network(), inner.prefix_len()))
    }

    /// Returns the addresses of all hosts if `peer` admits the gateway of the default VPC, which stands for them.
    fn hosts_for(self, peer: &TrafficPeer) -> Option<TrafficPeer> {
        let TrafficPeer::Addresses(first, prefix @ 1..) = *peer else { return None };
        let has_gateway = Ipv4Net::new(first, prefix).ok()?.contains(&self.range.hosts().next()?);
        let hosts = host_access::ADDRESSES;
        (self.id.is_none() && has_gateway)
            .then(|| TrafficPeer::Addresses(hosts.network(), hosts.prefix_len()))
    }
}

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

/// The kinds of chains that a set of groups has.
#[derive(Clone, Copy)]
enum Chain {
    Ingress,
    Egress,
    /// Egress of an interface that has no route to the outside.
    IsolatedEgress,
}

impl Ruleset {
    /// Builds the ruleset for tasks keyed by bridge port name.
    pub(super) fn build(
        endpoints: &BTreeMap<String, TaskEndpoint>,
        groups: &SecurityGroups,
        vpc: Option<Vpc>,
    ) -> Self {
        let mut ruleset = Self::default();
        for (port, endpoint) in endpoints {
            let is_isolated = vpc.is_some_and(|vpc| vpc.isolates(endpoint.address, groups));
            let kinds = [Chain::Ingress, if is_isolated { Chain::IsolatedEgress } else { Chain::Egress }];
            let chains = (is_isolated || !endpoint.groups.is_empty())
                .then(|| kinds.map(|kind| ruleset.chain(&endpoint.groups, groups, kind, vpc)));
            ruleset.ports.insert(port.clone(), Port { address: endpoint.address, chains });
        }
        ruleset
    }

    /// Returns the name of the chain for tasks in the given groups, adding the chain if necessary.
    fn chain(
        &mut self,
        group_ids: &[String],
        groups: &SecurityGroups,
        kind: Chain,
        vpc: Option<Vpc>,
    ) -> String {
        let (prefix, is_egress) = match kind {
            Chain::Ingress => ("in", false),
            Chain::Egress => ("out", true),
            Chain::IsolatedEgress => ("local", true),
        };
        let ids: BTreeSet<&str> = group_ids.iter().map(|id| id.trim_start_matches("sg-")).collect();
        let name = ids.into_iter().fold(prefix.to_owned(), |name, id| format!("{name}-{id}"));
        if self.chains.contains_key(&name) {
            return name;
        }
        // An interface without groups has chains only because it is isolated.
        let peer = TrafficPeer::Addresses(Ipv4Addr::UNSPECIFIED, 0);
        let allow_all =
            group_ids.is_empty().then_some(TrafficRule { is_egress, traffic: Traffic::All, peer });
        let rules = group_ids.iter().filter_map(|id| groups.rules.get(id)).flatten().chain(&allow_all);
        let rules: BTreeSet<&TrafficRule> = rules.filter(|rule| rule.is_egress == is_egress).collect();
        for rule in &rules {
            if let TrafficPeer::Group(peer) = &rule.peer {
                let members = groups.members.get(peer).cloned().unwrap_or_default();
                self.sets.insert(peer.clone(), members);
            }
        }
        let expand = |rule: &TrafficRule| {
            let peers = match (kind, vpc) {
                (Chain::Ingress, Some(vpc)) => [Some(rule.peer.clone()), vpc.hosts_for(&rule.peer)],
                (Chain::IsolatedEgress, Some(vpc)) => [vpc.intersect(&rule.peer), None],
                (Chain::Egress, _) | (_, None) => [Some(rule.peer.clone()), None],
            };
            let traffic = rule.traffic;
            peers.into_iter().flatten().map(move |peer| Rule { is_egress, traffic, peer })
        };
        self.chains.insert(name.clone(), rules.into_iter().flat_map(expand).collect());
        name
    }
}

/// Formats the rule in `nft` syntax.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.traffic {
            Traffic::All => {}
            Traffic::Icmp => f.write_str("ip protocol icmp ")?,
            Traffic::IcmpType(kind, None) => write!(f, "icmp type {kind} ")?,
            Traffic::IcmpType(kind, Some(code)) => write!(f, "icmp type {kind} icmp code {code} ")?,
            Traffic::Protocol(number) => write!(f, "ip protocol {number} ")?,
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
