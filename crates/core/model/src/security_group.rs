//! Security groups: who may reach tasks in mode `awsvpc`, and whom they may reach.
//!
//! As in EC2, rules only allow: a task may do what any of its groups allows, and what answers is let through.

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

/// Name of the group of every task that names none. It is always there, and at first allows everything.
pub const DEFAULT_SECURITY_GROUP: &str = "default";

/// Punctuation that names may have, as in EC2.
const NAME_PUNCTUATION: &str = " ._-:/()#,@[]+=&;{}!$*";

/// A security group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecurityGroup {
    /// Its id, which follows from its name.
    pub id: SecurityGroupId,
    /// Its name. No two groups share one.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// What it allows.
    pub rules: BTreeSet<SecurityGroupRule>,
    /// When it was made.
    pub created_at: Timestamp,
}

impl SecurityGroup {
    /// A new group: its tasks may reach everybody, and nobody may reach them.
    ///
    /// # Errors
    /// `InvalidParameterException` for a name or a description that EC2 would not take.
    pub fn new(name: &str, description: &str, created_at: Timestamp) -> Result<Self, Invalid> {
        let is_taken = |letter: char| letter.is_ascii_alphanumeric() || NAME_PUNCTUATION.contains(letter);
        let is_name = (1..=limits::SECURITY_GROUP_NAME_LENGTH_MAX).contains(&name.len())
            && name.chars().all(is_taken)
            && !name.starts_with("sg-");
        if !is_name {
            return Err(Invalid::parameter(format!("Invalid security group name: '{name}'")));
        }
        if description.len() > limits::SECURITY_GROUP_NAME_LENGTH_MAX {
            return Err(Invalid::parameter("Descriptions of security groups have at most 255 characters."));
        }
        let rules = BTreeSet::from([SecurityGroupRule::everything(Direction::Egress)]);
        let (id, name) = (SecurityGroupId::of(name), name.into());
        Ok(Self { id, name, description: description.into(), rules, created_at })
    }

    /// The group of tasks that name none, before anybody has changed it.
    #[must_use]
    pub fn initial() -> Self {
        Self {
            id: SecurityGroupId::of(DEFAULT_SECURITY_GROUP),
            name: DEFAULT_SECURITY_GROUP.into(),
            description: "Tasks that name no security group".into(),
            rules: [Direction::Ingress, Direction::Egress].map(SecurityGroupRule::everything).into(),
            created_at: Timestamp::default(),
        }
    }

    /// Changes what it allows.
    ///
    /// # Errors
    /// `InvalidParameterException` for a rule that is there already or is not there, or for too many. Then some of the changes
    /// may have been made: the group is to be thrown away.
    pub fn change(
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

    /// Other groups that its rules name.
    pub fn peers(&self) -> impl Iterator<Item = SecurityGroupId> + '_ {
        self.rules.iter().filter_map(|rule| match rule.peer {
            Peer::Group(group) => Some(group),
            Peer::Addresses(_) => None,
        })
    }
}

/// The groups of tasks with this configuration.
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
    /// Who begins.
    pub direction: Direction,
    /// What it is.
    pub traffic: Traffic,
    /// Who is at the other end.
    pub peer: Peer,
}

impl SecurityGroupRule {
    /// All traffic with everybody.
    #[must_use]
    pub const fn everything(direction: Direction) -> Self {
        Self { direction, traffic: Traffic::All, peer: Peer::Addresses(AddressBlock::ALL) }
    }
}

impl fmt::Display for SecurityGroupRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = match self.direction {
            Direction::Ingress => "from",
            Direction::Egress => "to",
        };
        write!(f, "{} {word} {}", self.traffic, self.peer)
    }
}

/// Who begins a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Direction {
    /// Others, with tasks of the group.
    Ingress,
    /// Tasks of the group, with others.
    Egress,
}

/// A kind of traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Traffic {
    /// Any.
    All,
    /// TCP to these ports.
    Tcp(PortRange),
    /// UDP to these ports.
    Udp(PortRange),
    /// ICMP, as `ping` does.
    Icmp,
}

impl Traffic {
    /// Reads a protocol with its ports, which those without must leave at 0.
    ///
    /// # Errors
    /// `InvalidParameterException` for another protocol, or ports that are no range.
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
                "Invalid value '{protocol}' for IP protocol: it is tcp, udp, icmp or all."
            ))),
        }
    }

    /// Its name.
    #[must_use]
    pub const fn protocol(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Tcp(_) => "tcp",
            Self::Udp(_) => "udp",
            Self::Icmp => "icmp",
        }
    }

    /// Its ports, if it has any.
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

/// Ports from the first to the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PortRange {
    /// The first.
    pub first: u16,
    /// The last.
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

/// Who is at the other end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Peer {
    /// Whoever has one of these addresses.
    Addresses(AddressBlock),
    /// The tasks of a group, wherever they run.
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

/// Addresses that begin alike, from all (`0.0.0.0/0`) to a single one (`/32`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AddressBlock {
    first: Ipv4Addr,
    prefix: u8,
}

impl AddressBlock {
    /// Every address.
    pub const ALL: Self = Self { first: Ipv4Addr::UNSPECIFIED, prefix: 0 };

    /// The block that an address is in. `None` if a prefix is longer than an address.
    #[must_use]
    pub fn around(address: Ipv4Addr, prefix: u8) -> Option<Self> {
        let rest = 32_u32.checked_sub(u32::from(prefix))?;
        let mask = u32::MAX.checked_shl(rest).unwrap_or_default();
        Some(Self { first: Ipv4Addr::from_bits(address.to_bits() & mask), prefix })
    }

    /// Its first address.
    #[must_use]
    pub const fn first(self) -> Ipv4Addr {
        self.first
    }

    /// How many bits all its addresses share.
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

/// As in EC2, bits behind the prefix are passed over, and a single address needs its `/32`.
impl FromStr for AddressBlock {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parts = text.split_once('/');
        let block =
            parts.and_then(|(address, prefix)| Self::around(address.parse().ok()?, prefix.parse().ok()?));
        block.ok_or_else(|| Invalid::parameter(format!("CIDR block {text} is malformed")))
    }
}
