//! Security groups: ingress and egress rules for `awsvpc` tasks.
//!
//! As in EC2, rules only allow traffic: a task gets the union of its groups' rules, and return traffic is
//! always allowed.

mod block;

pub use block::{AddressBlock, Ipv6Block};

use crate::error::Invalid;
use crate::limits;
use crate::network::{NetworkConfiguration, SecurityGroupId, SecurityGroupRuleId, VpcId};
use crate::time::Timestamp;
use crate::vpc::{NetworkError, NetworkErrorCode};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

/// Name of the group used by tasks that specify none. Every VPC has one.
pub const DEFAULT_SECURITY_GROUP: &str = "default";

/// Punctuation allowed in names, as in EC2.
const NAME_PUNCTUATION: &str = " ._-:/()#,@[]+=&;{}!$*";

/// A security group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecurityGroup {
    /// ID, derived from the VPC and the name.
    pub id: SecurityGroupId,
    /// The VPC.
    pub vpc: VpcId,
    /// Name, unique in the VPC.
    pub name: String,
    /// User-supplied description of the group.
    pub description: String,
    /// The rules.
    pub rules: BTreeSet<SecurityGroupRule>,
    /// IDs and descriptions of the rules that were added with them.
    pub details: BTreeMap<SecurityGroupRule, RuleDetails>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Index of the log entry that last changed it.
    pub version: u64,
}

/// The properties of a rule that have no effect on traffic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleDetails {
    /// Rule ID.
    pub id: SecurityGroupRuleId,
    /// User-supplied description.
    pub description: String,
}

impl SecurityGroup {
    /// Creates a group in the default VPC that allows all egress and no ingress.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a name or description that EC2 would reject.
    pub fn new(name: &str, description: &str, created_at: Timestamp) -> Result<Self, Invalid> {
        let is_allowed =
            |character: char| character.is_ascii_alphanumeric() || NAME_PUNCTUATION.contains(character);
        let is_name = (1..=limits::SECURITY_GROUP_NAME_LENGTH_MAX).contains(&name.len())
            && name.chars().all(is_allowed)
            && !name.starts_with("sg-");
        if !is_name {
            return Err(Invalid::parameter(format!("Invalid security group name: '{name}'")));
        }
        if description.len() > limits::SECURITY_GROUP_NAME_LENGTH_MAX {
            return Err(Invalid::parameter("A security group description can have at most 255 characters."));
        }
        let rules = BTreeSet::from([SecurityGroupRule::allow_all(Direction::Egress)]);
        let id = SecurityGroupId::of(name);
        let name = name.into();
        let description = description.into();
        Ok(Self {
            id,
            vpc: VpcId::DEFAULT,
            name,
            description,
            rules,
            details: BTreeMap::new(),
            created_at,
            version: 0,
        })
    }

    /// Returns this new group as a group of `vpc`.
    #[must_use]
    pub fn in_vpc(self, vpc: VpcId) -> Self {
        Self { id: SecurityGroupId::in_vpc(vpc, &self.name), vpc, ..self }
    }

    /// Returns the default group of a new VPC. As in EC2, it allows all egress, and ingress from its members.
    #[must_use]
    pub fn default_of(vpc: VpcId, created_at: Timestamp) -> Self {
        let group = Self::initial().in_vpc(vpc);
        let from_members = SecurityGroupRule {
            direction: Direction::Ingress,
            traffic: Traffic::All,
            peer: Peer::Group(group.id),
        };
        let rules = [from_members, SecurityGroupRule::allow_all(Direction::Egress)].into();
        Self { description: "default VPC security group".into(), rules, created_at, ..group }
    }

    /// Returns the ID of a rule. For a rule that was added without one, it is derived from the rule.
    #[must_use]
    pub fn rule_id(&self, rule: &SecurityGroupRule) -> SecurityGroupRuleId {
        let derived = || SecurityGroupRuleId::of(&format!("{} {rule}", self.id));
        self.details.get(rule).map_or_else(derived, |details| details.id)
    }

    /// Returns the description of a rule, which may be empty.
    #[must_use]
    pub fn rule_description(&self, rule: &SecurityGroupRule) -> &str {
        self.details.get(rule).map_or("", |details| &details.description)
    }

    /// Returns the default group of the default VPC in its initial state, which allows all traffic.
    #[must_use]
    pub fn initial() -> Self {
        Self {
            id: SecurityGroupId::of(DEFAULT_SECURITY_GROUP),
            vpc: VpcId::DEFAULT,
            name: DEFAULT_SECURITY_GROUP.into(),
            details: BTreeMap::new(),
            description: "Tasks that name no security group".into(),
            rules: [Direction::Ingress, Direction::Egress].map(SecurityGroupRule::allow_all).into(),
            created_at: Timestamp::default(),
            version: 0,
        }
    }

    /// Removes the `revoked` rules and adds the `allowed` rules.
    ///
    /// # Errors
    ///
    /// Fails for a duplicate rule, a missing rule or too many rules. The group may then be partly modified and
    /// must be discarded.
    pub fn change_rules(
        &mut self,
        allowed: &[SecurityGroupRule],
        revoked: &[SecurityGroupRule],
    ) -> Result<(), NetworkError> {
        for rule in revoked {
            self.details.remove(rule);
            if !self.rules.remove(rule) {
                let message = format!("The specified rule does not exist in this security group: {rule}");
                return Err(NetworkErrorCode::RuleNotFound.error(message));
            }
        }
        for rule in allowed {
            if !self.rules.insert(*rule) {
                let message = format!("The specified rule already exists: {rule}");
                return Err(NetworkErrorCode::RuleDuplicate.error(message));
            }
        }
        for direction in [Direction::Ingress, Direction::Egress] {
            let count = self.rules.iter().filter(|rule| rule.direction == direction).count();
            if count > limits::SECURITY_GROUP_RULES_MAX {
                return Err(NetworkErrorCode::RuleLimit.error(
                    "The maximum number of rules per security group has been reached: 60 in each direction.",
                ));
            }
        }
        Ok(())
    }

    /// Returns the groups that the rules refer to.
    pub fn peers(&self) -> impl Iterator<Item = SecurityGroupId> + '_ {
        self.rules.iter().filter_map(|rule| match rule.peer {
            Peer::Group(group) => Some(group),
            Peer::Addresses(_) | Peer::Ipv6Addresses(_) => None,
        })
    }
}

/// Returns the security groups of tasks with this configuration in `vpc`.
#[must_use]
pub fn groups_of(vpc: VpcId, network: Option<&NetworkConfiguration>) -> Vec<SecurityGroupId> {
    match network {
        Some(network) if !network.security_groups.is_empty() => network.security_groups.clone(),
        Some(_) | None => vec![SecurityGroupId::in_vpc(vpc, DEFAULT_SECURITY_GROUP)],
    }
}

/// Something that a group allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecurityGroupRule {
    /// Direction of the connection.
    pub direction: Direction,
    /// Protocol and ports.
    pub traffic: Traffic,
    /// The remote side.
    pub peer: Peer,
}

impl SecurityGroupRule {
    /// Returns a rule that allows all traffic with any address.
    #[must_use]
    pub const fn allow_all(direction: Direction) -> Self {
        Self { direction, traffic: Traffic::All, peer: Peer::Addresses(AddressBlock::ALL) }
    }
}

impl fmt::Display for SecurityGroupRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let preposition = match self.direction {
            Direction::Ingress => "from",
            Direction::Egress => "to",
        };
        write!(f, "{} {preposition} {}", self.traffic, self.peer)
    }
}

/// The direction of a connection, as seen from the group's tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Direction {
    /// Inbound connections.
    Ingress,
    /// Outbound connections.
    Egress,
}

/// A protocol with its ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Traffic {
    /// All protocols.
    All,
    /// TCP to these ports.
    Tcp(PortRange),
    /// UDP to these ports.
    Udp(PortRange),
    /// ICMP.
    Icmp,
    /// ICMP messages of one type.
    IcmpType {
        /// The message type.
        kind: u8,
        /// The code; `None` matches all.
        code: Option<u8>,
    },
    /// The IP protocol with this number.
    Protocol(u8),
}

impl Traffic {
    /// Parses a [protocol name](Self::protocol) and port range. For protocols without ports, both ports must be
    /// 0.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an unknown protocol or an invalid port range.
    pub fn new(protocol: &str, first: u32, last: u32) -> Result<Self, Invalid> {
        let ports = || PortRange::new(first, last);
        match protocol {
            "tcp" => Ok(Self::Tcp(ports()?)),
            "udp" => Ok(Self::Udp(ports()?)),
            "icmp" | "all" if (first, last) != (0, 0) => {
                Err(Invalid::parameter(format!("The protocol {protocol} has no ports.")))
            }
            "icmp" => Ok(Self::Icmp),
            "all" => Ok(Self::All),
            _ => Self::parse_numeric(protocol).filter(|_| (first, last) == (0, 0)).ok_or_else(|| {
                let expected = "tcp, udp, icmp or all";
                Invalid::parameter(format!("Invalid value '{protocol}' for IP protocol: must be {expected}."))
            }),
        }
    }

    fn parse_numeric(protocol: &str) -> Option<Self> {
        let Some(icmp) = protocol.strip_prefix("icmp:") else {
            return protocol.parse().ok().map(Self::Protocol);
        };
        Some(match icmp.split_once(':') {
            Some((kind, code)) => Self::IcmpType { kind: kind.parse().ok()?, code: Some(code.parse().ok()?) },
            None => Self::IcmpType { kind: icmp.parse().ok()?, code: None },
        })
    }

    /// Returns the protocol name: `all`, `tcp`, `udp`, `icmp`, `icmp:TYPE`, `icmp:TYPE:CODE` or a number.
    #[must_use]
    pub fn protocol(self) -> String {
        match self {
            Self::All => "all".into(),
            Self::Tcp(_) => "tcp".into(),
            Self::Udp(_) => "udp".into(),
            Self::Icmp => "icmp".into(),
            Self::IcmpType { kind, code: None } => format!("icmp:{kind}"),
            Self::IcmpType { kind, code: Some(code) } => format!("icmp:{kind}:{code}"),
            Self::Protocol(number) => format!("{number}"),
        }
    }

    /// Returns the port range, if the protocol has ports.
    #[must_use]
    pub const fn ports(self) -> Option<PortRange> {
        match self {
            Self::Tcp(ports) | Self::Udp(ports) => Some(ports),
            Self::All | Self::Icmp | Self::IcmpType { .. } | Self::Protocol(_) => None,
        }
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ports() {
            None | Some(PortRange::ALL) => f.write_str(&self.protocol()),
            Some(ports) if ports.first == ports.last => write!(f, "{} {}", self.protocol(), ports.first),
            Some(ports) => write!(f, "{} {}-{}", self.protocol(), ports.first, ports.last),
        }
    }
}

/// An inclusive range of ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PortRange {
    /// First port.
    pub first: u16,
    /// Last port.
    pub last: u16,
}

impl PortRange {
    /// Every port.
    pub const ALL: Self = Self { first: 0, last: u16::MAX };

    fn new(first: u32, last: u32) -> Result<Self, Invalid> {
        match (u16::try_from(first), u16::try_from(last)) {
            (Ok(first), Ok(last)) if first <= last => Ok(Self { first, last }),
            _ => Err(Invalid::parameter(format!("Invalid port range: {first} to {last}"))),
        }
    }
}

/// The remote side of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Peer {
    /// Any address in this block.
    Addresses(AddressBlock),
    /// The interfaces of a group, on any host.
    Group(SecurityGroupId),
    /// Any address in this block. The rule matches nothing, because interfaces have no IPv6 addresses.
    Ipv6Addresses(Ipv6Block),
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Addresses(block) => block.fmt(f),
            Self::Group(id) => id.fmt(f),
            Self::Ipv6Addresses(block) => block.fmt(f),
        }
    }
}

impl FromStr for Peer {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        if text.starts_with("sg-") {
            text.parse().map(Self::Group)
        } else if text.contains(':') {
            text.parse().map(Self::Ipv6Addresses)
        } else {
            text.parse().map(Self::Addresses)
        }
    }
}
