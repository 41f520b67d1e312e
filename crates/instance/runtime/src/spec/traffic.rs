//! Security group rules for `awsvpc` tasks.

use super::Protocol;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The security groups that tasks on this host need. Traffic that no rule allows is dropped, except for
/// replies.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SecurityGroups {
    /// The rules of each group, by group ID.
    pub rules: BTreeMap<String, BTreeSet<TrafficRule>>,
    /// Task addresses on all hosts for each group that a rule refers to, by group ID.
    pub members: BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
}

/// A rule that allows traffic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TrafficRule {
    /// Whether the rule covers connections initiated by the group's tasks rather than by the peer.
    pub is_egress: bool,
    /// The protocol and ports.
    pub traffic: Traffic,
    /// The remote end.
    pub peer: TrafficPeer,
}

/// A kind of traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traffic {
    /// All traffic.
    All,
    /// ICMP.
    Icmp,
    /// An inclusive range of destination ports.
    Ports(Protocol, u16, u16),
}

/// The remote end of allowed traffic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrafficPeer {
    /// A CIDR block, as network address and prefix length.
    Addresses(Ipv4Addr, u8),
    /// The tasks in a security group.
    Group(String),
}
