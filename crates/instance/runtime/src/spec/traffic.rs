//! Security group rules for `awsvpc` tasks.

use super::{Interface, Protocol};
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
    /// The VPCs other than the default one in which this host has interfaces, by [`Interface::vpc`].
    pub vpcs: BTreeMap<u64, LocalVpc>,
    /// The interfaces on this host that belong to no task, by ID (`eni-...`).
    pub interfaces: BTreeMap<String, ManagedInterface>,
    /// The routed prefixes on all hosts, by [`Interface::vpc`]. Each map leads from the address of a task to the
    /// first address of its prefix. The addresses of a prefix count as that task in all rules.
    pub prefixes: BTreeMap<Option<u64>, Arc<BTreeMap<Ipv4Addr, Ipv4Addr>>>,
}

impl SecurityGroups {
    /// The length of every routed prefix, in bits.
    pub const PREFIX_LENGTH: u8 = 26;
}

/// This host's part of a VPC.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LocalVpc {
    /// The VXLAN network identifier.
    pub vni: u32,
    /// The addresses of the local interfaces, each with whether it may connect to addresses outside the VPC.
    pub has_egress: BTreeMap<Ipv4Addr, bool>,
}

/// An interface that belongs to no task. The runtime keeps it in a network namespace of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManagedInterface {
    /// The address and VPC.
    pub interface: Interface,
    /// IDs of the security groups.
    pub security_groups: Vec<String>,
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
    /// ICMP messages with this type and, if given, this code.
    IcmpType(u8, Option<u8>),
    /// The IP protocol with this number.
    Protocol(u8),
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
