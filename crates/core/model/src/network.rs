//! Networking of `awsvpc` tasks: address ranges, subnets and task interfaces. See also [`vpc`](crate::vpc).
//!
//! As in AWS, the first four addresses and the last address of a subnet are reserved.

use crate::error::Invalid;
use crate::id::TaskId;
use crate::limits;
use crate::vpc::{Egress, ManagedInterface, Vpc};
use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::Ipv4Addr;
use core::str::FromStr;

/// An IPv4 CIDR block, such as `10.178.0.0/16`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AddressRange {
    first: Ipv4Addr,
    prefix: u8,
}

impl AddressRange {
    /// Creates the range that starts at `first`. Returns `None` if `first` is not aligned to the prefix, the
    /// prefix is 0, or the range has fewer than four addresses.
    #[must_use]
    pub const fn new(first: Ipv4Addr, prefix: u8) -> Option<Self> {
        if prefix == 0 || prefix > 30 || first.to_bits() & (u32::MAX >> prefix) != 0 {
            return None;
        }
        Some(Self { first, prefix })
    }

    /// Returns the range of length `prefix`, from 1 to 30, that contains `address`.
    pub(crate) const fn containing(address: Ipv4Addr, prefix: u8) -> Self {
        Self { first: Ipv4Addr::from_bits(address.to_bits() & !(u32::MAX >> prefix)), prefix }
    }

    /// Returns the first address.
    #[must_use]
    pub const fn first(self) -> Ipv4Addr {
        self.first
    }

    /// Returns the last address.
    #[must_use]
    pub const fn last(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first.to_bits() | (u32::MAX >> self.prefix))
    }

    /// Returns the prefix length in bits.
    #[must_use]
    pub const fn prefix(self) -> u8 {
        self.prefix
    }

    /// Returns the gateway address that each host presents to its own tasks: the one after the network
    /// address.
    #[must_use]
    pub const fn gateway(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first.to_bits() + 1)
    }

    /// Returns whether the range contains `address`.
    #[must_use]
    pub fn contains(self, address: Ipv4Addr) -> bool {
        (self.first..=self.last()).contains(&address)
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix)
    }
}

impl FromStr for AddressRange {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parts = text.split_once('/');
        let range = parts.and_then(|(first, prefix)| Self::new(first.parse().ok()?, prefix.parse().ok()?));
        range.ok_or_else(|| Invalid::parameter(format!("Invalid CIDR block: {text}")))
    }
}

macro_rules! named_id {
    ($(#[$doc:meta])* $name:ident, $prefix:literal, $noun:literal, $object:literal, $code:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl $name {
            /// Derives the ID from a name. The mapping is stable, so an ID stays valid wherever it has been
            /// recorded.
            #[must_use]
            pub fn of(name: &str) -> Self {
                Self(fnv1a(name))
            }

            /// Returns ECS's error for an ID that does not exist.
            #[must_use]
            pub fn not_found(text: &str) -> Invalid {
                Invalid::parameter(format!(
                    concat!(
                        "Error retrieving ", $noun, " information for [{}]: The ", $object,
                        " '{}' does not exist (ErrorCode: ", $code, ".NotFound)"
                    ),
                    text, text
                ))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{:017x}"), self.0)
            }
        }

        impl FromStr for $name {
            type Err = Invalid;

            fn from_str(text: &str) -> Result<Self, Invalid> {
                let digits = text.strip_prefix($prefix).filter(|digits| digits.len() == 17);
                let number = digits.and_then(|digits| u64::from_str_radix(digits, 16).ok());
                number.map(Self).filter(|id| format!("{id}") == text).ok_or_else(|| Self::not_found(text))
            }
        }
    };
}

named_id!(
    /// Id of a subnet: `subnet-` and 17 hexadecimal digits.
    SubnetId, "subnet-", "subnet", "subnet ID", "InvalidSubnetID"
);
named_id!(
    /// Id of a security group: `sg-` and 17 hexadecimal digits.
    SecurityGroupId, "sg-", "security group", "security group", "InvalidGroup"
);

named_id!(
    /// Id of a security group rule: `sgr-` and 17 hexadecimal digits.
    SecurityGroupRuleId, "sgr-", "rule", "security group rule ID", "InvalidSecurityGroupRuleId"
);
named_id!(
    /// Id of a VPC: `vpc-` and 17 hexadecimal digits.
    VpcId, "vpc-", "VPC", "vpc ID", "InvalidVpcID"
);
named_id!(
    /// Id of a network interface: `eni-` and 17 hexadecimal digits.
    InterfaceId, "eni-", "network interface", "networkInterface ID", "InvalidNetworkInterfaceID"
);

impl SecurityGroupId {
    /// Returns the ID of the group of this name in a VPC.
    #[must_use]
    pub fn in_vpc(vpc: VpcId, name: &str) -> Self {
        if vpc == VpcId::DEFAULT { Self::of(name) } else { Self::of(&format!("{vpc}/{name}")) }
    }
}

/// Returns the 64-bit FNV-1a hash (Fowler, Noll, Vo).
pub(crate) const fn fnv1a(text: &str) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut bytes = text.as_bytes();
    while let [byte, rest @ ..] = bytes {
        hash = (hash ^ *byte as u64).wrapping_mul(0x0100_0000_01b3);
        bytes = rest;
    }
    hash
}

/// The network configuration of `awsvpc` tasks (`awsvpcConfiguration`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkConfiguration {
    /// Allowed subnets; empty means all of the default VPC, including future ones.
    pub subnets: Vec<SubnetId>,
    /// Security groups; empty means the default group of the VPC.
    pub security_groups: Vec<SecurityGroupId>,
    /// `assignPublicIp`.
    pub assign_public_ip: bool,
}

impl NetworkConfiguration {
    /// Returns whether all fields have their defaults. Updating to such a configuration removes the existing
    /// one.
    #[must_use]
    pub fn is_unspecified(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether a task may get its address from `subnet`.
    #[must_use]
    pub fn allows(&self, subnet: SubnetId) -> bool {
        self.subnets.is_empty() || self.subnets.contains(&subnet)
    }

    /// Validates the list lengths.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for more subnets or security groups than ECS allows.
    pub fn validate(&self) -> Result<(), Invalid> {
        if self.subnets.len() > limits::SUBNETS_MAX {
            return Err(Invalid::parameter("subnets can have at most 16 items."));
        }
        if self.security_groups.len() > limits::SECURITY_GROUPS_MAX {
            return Err(Invalid::parameter("securityGroups can have at most 5 items."));
        }
        Ok(())
    }
}

/// A part of a VPC from which interfaces in one zone get their addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subnet {
    /// Subnet ID. In the default VPC, it is derived from the zone.
    pub id: SubnetId,
    /// The VPC.
    pub vpc: VpcId,
    /// Where the default route leads.
    pub egress: Egress,
    /// Availability zone; empty for instances without one.
    pub zone: String,
    /// CIDR block.
    pub range: AddressRange,
    /// The most recently allocated address. The search for a free address continues after it, so a released
    /// address is not reused immediately.
    pub last_allocated: Ipv4Addr,
}

impl Subnet {
    /// Creates a subnet in which no address has been allocated.
    #[must_use]
    pub fn new(id: SubnetId, vpc: VpcId, zone: &str, range: AddressRange, egress: Egress) -> Self {
        let last_allocated = Ipv4Addr::from_bits(range.first.to_bits() + 3);
        Self { id, vpc, egress, zone: zone.to_owned(), range, last_allocated }
    }

    /// Returns every address available to tasks, in allocation order.
    pub fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> + use<> {
        let first = self.range.first.to_bits() + 4;
        let last = self.range.last().to_bits() - 1;
        let last_allocated = self.last_allocated.to_bits();
        (last_allocated + 1..=last).chain(first..=last_allocated.min(last)).map(Ipv4Addr::from_bits)
    }
}

/// Number of prefix bits that distinguish the subnets of a network.
const SUBNET_BITS: u8 = 4;

/// All VPCs with their subnets, and the interfaces that belong to no task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// The range of the default VPC.
    range: AddressRange,
    /// The subnets of the default VPC.
    subnets: Vec<Subnet>,
    /// The VPCs other than the default one.
    pub created_vpcs: BTreeMap<VpcId, Vpc>,
    /// The subnets of those VPCs.
    pub created_subnets: BTreeMap<SubnetId, Subnet>,
    /// The interfaces that belong to no task.
    pub interfaces: BTreeMap<InterfaceId, ManagedInterface>,
    /// The number of `ChangeNetwork` commands that have changed something. Transactions detect conflicts by it.
    pub version: u64,
}

impl Default for Network {
    /// `10.178.0.0/16`: 4091 tasks in each of 16 zones, in a rarely used private range.
    fn default() -> Self {
        Self {
            range: AddressRange { first: Ipv4Addr::new(10, 178, 0, 0), prefix: 16 },
            subnets: Vec::new(),
            created_vpcs: BTreeMap::new(),
            created_subnets: BTreeMap::new(),
            interfaces: BTreeMap::new(),
            version: 0,
        }
    }
}

impl Network {
    /// Creates a default VPC with subnets for `zones`, in order.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the range is larger than a /8 or too small for subnets of 16
    /// addresses.
    pub fn new<'a>(range: AddressRange, zones: impl IntoIterator<Item = &'a str>) -> Result<Self, Invalid> {
        if !(8..=24).contains(&range.prefix) {
            let message = format!("The range of the task network must be a /8 to /24, not {range}.");
            return Err(Invalid::parameter(message));
        }
        let mut network = Self { range, ..Self::default() };
        for zone in zones {
            network.add_zone(zone);
        }
        Ok(network)
    }

    /// Returns this network with another range for the default VPC, whose subnets keep their IDs and zones.
    ///
    /// # Errors
    ///
    /// Same as [`Network::new`].
    pub fn with_range(&self, range: AddressRange) -> Result<Self, Invalid> {
        let subnets = Self::new(range, self.subnets.iter().map(|subnet| subnet.zone.as_str()))?.subnets;
        Ok(Self { range, subnets, ..self.clone() })
    }

    /// Returns the CIDR block of the default VPC.
    #[must_use]
    pub fn range(&self) -> AddressRange {
        self.range
    }

    /// Returns the subnets of the default VPC in the order in which their zones were added.
    #[must_use]
    pub fn subnets(&self) -> &[Subnet] {
        &self.subnets
    }

    /// Returns a subnet of any VPC.
    #[must_use]
    pub fn subnet(&self, id: SubnetId) -> Option<&Subnet> {
        self.subnets.iter().find(|subnet| subnet.id == id).or_else(|| self.created_subnets.get(&id))
    }

    /// Returns the default VPC's subnet in a zone.
    #[must_use]
    pub fn subnet_for_zone(&self, zone: &str) -> Option<&Subnet> {
        self.subnets.iter().find(|subnet| subnet.zone == zone)
    }

    /// Adds a subnet for `zone` if it has none and one is available. Returns whether a subnet was added.
    pub fn add_zone(&mut self, zone: &str) -> bool {
        let Ok(number) = u32::try_from(self.subnets.len()) else { return false };
        if number >> SUBNET_BITS != 0 || self.subnet_for_zone(zone).is_some() {
            return false;
        }
        let prefix = self.range.prefix + SUBNET_BITS;
        let first = Ipv4Addr::from_bits(self.range.first.to_bits() + (number << (32 - prefix)));
        let range = AddressRange { first, prefix };
        self.subnets.push(Subnet::new(SubnetId::of(zone), VpcId::DEFAULT, zone, range, Egress::Nat));
        true
    }

    /// Records that `address` in `subnet` was allocated.
    pub fn record_allocation(&mut self, subnet: SubnetId, address: Ipv4Addr) {
        let default = self.subnets.iter_mut().filter(|candidate| candidate.id == subnet);
        for subnet in default.chain(self.created_subnets.get_mut(&subnet)) {
            subnet.last_allocated = address;
        }
    }

    /// Returns the zones in which tasks with this configuration may run, or `None` if any zone is allowed.
    #[must_use]
    pub fn zones(&self, configuration: Option<&NetworkConfiguration>) -> Option<Vec<String>> {
        let configuration = configuration.filter(|configuration| !configuration.subnets.is_empty())?;
        let mut zones = Vec::new();
        for subnet in self.allowed_subnets(Some(configuration)) {
            if !zones.contains(&subnet.zone) {
                zones.push(subnet.zone.clone());
            }
        }
        Some(zones)
    }
}

/// A task's network interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NetworkInterface {
    /// The VPC of the subnet.
    pub vpc: VpcId,
    /// The subnet of the address.
    pub subnet: SubnetId,
    /// The address, exclusive to the task until it is released.
    pub address: Ipv4Addr,
    /// The range of the VPC, which is reachable without a router.
    pub network: AddressRange,
    /// Whether the agent has reported the task as fully removed, which frees the address for reuse.
    pub is_released: bool,
}

impl NetworkInterface {
    /// Returns the MAC address, derived from the IP address.
    #[must_use]
    pub const fn mac(&self) -> [u8; 6] {
        mac(self.address)
    }

    /// Returns the MAC address in colon notation.
    #[must_use]
    pub fn mac_string(&self) -> String {
        mac_string(self.address)
    }

    /// Returns the task's host name, such as `ip-10-178-0-4`.
    #[must_use]
    pub fn host_name(&self) -> String {
        let [a, b, c, d] = self.address.octets();
        format!("ip-{a}-{b}-{c}-{d}")
    }

    /// Returns the private DNS name that AWS assigns in `region`, such as `ip-10-178-0-4.ec2.internal`.
    #[must_use]
    pub fn private_dns_name(&self, region: &str) -> String {
        match region {
            "us-east-1" => format!("{}.ec2.internal", self.host_name()),
            _ => format!("{}.{region}.compute.internal", self.host_name()),
        }
    }
}

const fn mac(address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    // The second bit of the first byte marks a locally administered address.
    [0x0a, 0x58, a, b, c, d]
}

pub(crate) fn mac_string(address: Ipv4Addr) -> String {
    let [a, b, c, d, e, f] = mac(address);
    format!("{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{f:02x}")
}

/// Returns the ID of a task's interface: `eni-` and 17 hexadecimal digits.
#[must_use]
pub fn interface_id(task: TaskId) -> String {
    format!("eni-{:017x}", (task.0 >> 64) ^ (task.0 & u128::from(u64::MAX)))
}

/// Returns the ID of a task's interface attachment, formatted as a UUID.
#[must_use]
pub fn attachment_id(task: TaskId) -> String {
    let digits = format!("{:032x}", !task.0);
    let part = |from: usize, to: usize| digits.get(from..to).unwrap_or_default();
    format!("{}-{}-{}-{}-{}", part(0, 8), part(8, 12), part(12, 16), part(16, 20), part(20, 32))
}
