//! What security groups allow tasks with an interface of their own.

use super::Protocol;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// Security groups, as far as tasks of this machine need them. What no rule allows does not come through, but for answers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SecurityGroups {
    /// What each group allows, by its id.
    pub rules: BTreeMap<String, BTreeSet<TrafficRule>>,
    /// Addresses of the tasks of the groups that rules name, wherever they run, by the group's id.
    pub members: BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
}

/// Something that a group allows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TrafficRule {
    /// Whether tasks of the group begin; else the peer does.
    pub is_egress: bool,
    /// What it is.
    pub traffic: Traffic,
    /// Who is at the other end.
    pub peer: TrafficPeer,
}

/// A kind of traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traffic {
    /// Any.
    All,
    /// ICMP.
    Icmp,
    /// To ports from the first to the last one.
    Ports(Protocol, u16, u16),
}

/// Who is at the other end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrafficPeer {
    /// Addresses that share so many bits with this one.
    Addresses(Ipv4Addr, u8),
    /// The tasks of a group.
    Group(String),
}
