//! The desired nftables rules, as plain data.
//!
//! Each task has an ingress chain and an egress chain, shared by all tasks in the same groups. Reply packets
//! are always accepted. Every other packet is checked against the current rules, so revoking a rule also ends
//! the connections that it allowed. The egress chain of an interface without a route to the outside has only the
//! parts of its rules that are inside the VPC.
//!
//! The addresses of a routed prefix count as its owner. They use the owner's chains, and each rule that matches
//! owners has a counterpart that matches their prefixes.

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

/// The first address of each routed prefix, by the address of its owner.
pub(super) type Prefixes = BTreeMap<Ipv4Addr, Ipv4Addr>;

/// The rules for all tasks on this host.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Ruleset {
    /// Task addresses and chain names, by bridge port name.
    pub(super) ports: BTreeMap<String, Port>,
    /// Rules by chain name.
    pub(super) chains: BTreeMap<String, Vec<Rule>>,
    /// Member addresses by set name.
    pub(super) sets: BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
    /// The prefixes of the VPC, on all hosts.
    pub(super) prefixes: Arc<Prefixes>,
}

/// The bridge port of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Port {
    pub(super) address: Ipv4Addr,
    /// The ingress and egress chains, or `None` if the task is unfiltered.
    pub(super) chains: Option<[String; 2]>,
    /// The first address of the task's prefix, if it owns one.
    prefix: Option<Ipv4Addr>,
}

impl Port {
    /// Returns the task's address and those of its prefix.
    pub(super) fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> + use<> {
        let size = 1_u32 << (32 - SecurityGroups::PREFIX_LENGTH);
        let routed = self.prefix.into_iter().flat_map(move |first| first.to_bits()..first.to_bits() + size);
        [self.address].into_iter().chain(routed.map(Ipv4Addr::from_bits))
    }
}

/// A rule that accepts packets matching all of its conditions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Rule {
    /// Whether `peer` matches the destination rather than the source.
    pub(super) is_egress: bool,
    pub(super) traffic: Traffic,
    pub(super) peer: TrafficPeer,
    /// Whether `peer` names a set of prefixes, by their first addresses.
    pub(super) matches_prefixes: bool,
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
        let prefixes = vpc.and_then(|vpc| groups.prefixes.get(&vpc.id)).cloned().unwrap_or_default();
        let mut ruleset = Self { prefixes, ..Self::default() };
        for (port, endpoint) in endpoints {
            let is_isolated = vpc.is_some_and(|vpc| vpc.isolates(endpoint.address, groups));
            let kinds = [Chain::Ingress, if is_isolated { Chain::IsolatedEgress } else { Chain::Egress }];
            let chains = (is_isolated || !endpoint.groups.is_empty())
                .then(|| kinds.map(|kind| ruleset.chain(&endpoint.groups, groups, kind, vpc)));
            let prefix = ruleset.prefixes.get(&endpoint.address).copied();
            ruleset.ports.insert(port.clone(), Port { address: endpoint.address, chains, prefix });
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
        let mut expanded = Vec::new();
        for TrafficRule { traffic, peer, .. } in rules {
            let peers = match (kind, vpc) {
                (Chain::Ingress, Some(vpc)) => [Some(peer.clone()), vpc.hosts_for(peer)],
                (Chain::IsolatedEgress, Some(vpc)) => [vpc.intersect(peer), None],
                (Chain::Egress, _) | (_, None) => [Some(peer.clone()), None],
            };
            let is_covered = peers.contains(&Some(TrafficPeer::Addresses(Ipv4Addr::UNSPECIFIED, 0)));
            let prefixes = if is_covered { None } else { self.prefixes_of(peer) };
            let peers = peers.into_iter().flatten().map(|peer| (peer, false));
            for (peer, matches_prefixes) in peers.chain(prefixes.map(|set| (TrafficPeer::Group(set), true))) {
                expanded.push(Rule { is_egress, traffic: *traffic, peer, matches_prefixes });
            }
        }
        self.chains.insert(name.clone(), expanded);
        name
    }

    /// Adds the set of the prefixes that `peer` matches, itself or through their owners, and returns its name.
    /// Returns `None` if there are no such prefixes.
    fn prefixes_of(&mut self, peer: &TrafficPeer) -> Option<String> {
        let matches = |owner: &Ipv4Addr, prefix: Ipv4Addr| match peer {
            TrafficPeer::Group(id) => self.sets.get(id).is_some_and(|members| members.contains(owner)),
            TrafficPeer::Addresses(first, length) => Ipv4Net::new(*first, *length).is_ok_and(|block| {
                let prefix = Ipv4Net::new_assert(prefix, SecurityGroups::PREFIX_LENGTH);
                block.contains(owner) || block.contains(&prefix)
            }),
        };
        let matching = self.prefixes.iter().filter(|(owner, prefix)| matches(owner, **prefix));
        let members: BTreeSet<Ipv4Addr> = matching.map(|(_, prefix)| *prefix).collect();
        if members.is_empty() {
            return None;
        }
        let name = match peer {
            TrafficPeer::Group(id) => format!("prefixes-{id}"),
            TrafficPeer::Addresses(first, length) => format!("prefixes-{first}-{length}"),
        };
        self.sets.insert(name.clone(), Arc::new(members));
        Some(name)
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
            TrafficPeer::Group(id) if self.matches_prefixes => {
                let netmask = Ipv4Addr::from_bits(u32::MAX << (32 - SecurityGroups::PREFIX_LENGTH));
                write!(f, "ip {address_field} & {netmask} @{id} accept")
            }
            TrafficPeer::Group(id) => write!(f, "ip {address_field} @{id} accept"),
        }
    }
}
