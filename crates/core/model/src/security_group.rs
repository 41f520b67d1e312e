//! Security groups: ingress and egress rules for `awsvpc` tasks.
//!
//! As in EC2, rules only allow traffic: a task gets the union of its groups' rules, and return traffic is
//! always allowed.

use crate::error::Invalid;
use crate::limits;
use crate::network::{NetworkConfiguration, SecurityGroupId};
use crate::time::Timestamp;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;
use core::net::Ipv4Addr;
use core::str::FromStr;

/// Name of the group used by tasks that specify none. It always exists and initially allows all traffic.
pub const DEFAULT_SECURITY_GROUP: &str = "default";

/// Punctuation allowed in names, as in EC2.
const NAME_PUNCTUATION: &str = " ._-:/()#,@[]+=&;{}!$*";

/// A security group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecurityGroup {
    /// ID, derived from the name.
    pub id: SecurityGroupId,
    /// Unique name.
    pub name: String,
    /// User-supplied description of the group.
    pub description: String,
    /// The rules.
    pub rules: BTreeSet<SecurityGroupRule>,
    /// Creation time.
    pub created_at: Timestamp,
}

impl SecurityGroup {
    /// Creates a group that allows all egress and no ingress.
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
        let (id, name) = (SecurityGroupId::of(name), name.into());
        Ok(Self { id, name, description: description.into(), rules, created_at })
    }

    /// Returns the default group in its initial state.
    #[must_use]
    pub fn initial() -> Self {
        Self {
            id: SecurityGroupId::of(DEFAULT_SECURITY_GROUP),
            name: DEFAULT_SECURITY_GROUP.into(),
            description: "Tasks that name no security group".into(),
            rules: [Direction::Ingress, Direction::Egress].map(SecurityGroupRule::allow_all).into(),
            created_at: Timestamp::default(),
        }
    }

    /// Removes the `revoked` rules and adds the `allowed` rules.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a duplicate rule, a missing rule or too many rules. The group
    /// may then be partly modified and must be discarded.
    pub fn change_rules(
        &mut self,
        allowed: &[SecurityGroupRule],
        revoked: &[SecurityGroupRule],
    ) -> Result<(), Invalid> {
        for rule in revoked {
            if !self.rules.remove(rule) {
                let message = format!("The specified rule does not exist in this security group: {rule}");
                return Err(Invalid::parameter(message));
            }
        }
        for rule in allowed {
            if !self.rules.insert(*rule) {
                return Err(Invalid::parameter(format!("The specified rule already exists: {rule}")));
            }
        }
        for direction in [Direction::Ingress, Direction::Egress] {
            let count = self.rules.iter().filter(|rule| rule.direction == direction).count();
            if count > limits::SECURITY_GROUP_RULES_MAX {
                return Err(Invalid::parameter(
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
            Peer::Addresses(_) => None,
        })
    }
}

/// Returns the security groups of tasks with this configuration.
#[must_use]
pub fn groups_of(network: Option<&NetworkConfiguration>) -> Vec<SecurityGroupId> {
    match network {
        Some(network) if !network.security_groups.is_empty() => network.security_groups.clone(),
        Some(_) | None => vec![SecurityGroupId::of(DEFAULT_SECURITY_GROUP)],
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
}

impl Traffic {
    /// Parses a protocol and port range. For protocols without ports, both ports must be 0.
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
            _ => Err(Invalid::parameter(format!(
                "Invalid value '{protocol}' for IP protocol: must be tcp, udp, icmp or all."
            ))),
        }
    }

    /// Returns the protocol name.
    #[must_use]
    pub const fn protocol(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Tcp(_) => "tcp",
            Self::Udp(_) => "udp",
            Self::Icmp => "icmp",
        }
    }

    /// Returns the port range, if the protocol has ports.
    #[must_use]
    pub const fn ports(self) -> Option<PortRange> {
        match self {
            Self::Tcp(ports) | Self::Udp(ports) => Some(ports),
            Self::All | Self::Icmp => None,
        }
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ports() {
            None | Some(PortRange::ALL) => f.write_str(self.protocol()),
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
    /// The tasks of a group, on any host.
    Group(SecurityGroupId),
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Addresses(block) => block.fmt(f),
            Self::Group(id) => id.fmt(f),
        }
    }
}

impl FromStr for Peer {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        if text.starts_with("sg-") {
            text.parse().map(Self::Group)
        } else {
            text.parse().map(Self::Addresses)
        }
    }
}

/// An IPv4 CIDR block, from all addresses (`0.0.0.0/0`) to a single one (`/32`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AddressBlock {
    first: Ipv4Addr,
    prefix: u8,
}

impl AddressBlock {
    /// Every address.
    pub const ALL: Self = Self { first: Ipv4Addr::UNSPECIFIED, prefix: 0 };

    /// Returns the block that contains `address`, or `None` if `prefix` exceeds 32.
    #[must_use]
    pub fn containing(address: Ipv4Addr, prefix: u8) -> Option<Self> {
        let host_bits = 32_u32.checked_sub(u32::from(prefix))?;
        let mask = u32::MAX.checked_shl(host_bits).unwrap_or_default();
        Some(Self { first: Ipv4Addr::from_bits(address.to_bits() & mask), prefix })
    }

    /// Returns the first address.
    #[must_use]
    pub const fn first(self) -> Ipv4Addr {
        self.first
    }

    /// Returns the prefix length in bits.
    #[must_use]
    pub const fn prefix(self) -> u8 {
        self.prefix
    }
}

impl fmt::Display for AddressBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix)
    }
}

/// As in EC2, host bits are ignored and a single address needs an explicit `/32`.
impl FromStr for AddressBlock {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parts = text.split_once('/');
        let block =
            parts.and_then(|(address, prefix)| Self::containing(address.parse().ok()?, prefix.parse().ok()?));
        block.ok_or_else(|| Invalid::parameter(format!("CIDR block {text} is malformed")))
    }
}
