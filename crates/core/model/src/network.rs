//! Networks of tasks in mode `awsvpc`: one range of addresses for all of them, divided into a subnet for each zone.
//!
//! As in AWS, the first four addresses of a subnet and its last one are given to no task.

use crate::error::Invalid;
use crate::id::TaskId;
use crate::limits;
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::Ipv4Addr;
use core::str::FromStr;

/// Addresses that begin alike, as people write them: `10.178.0.0/16`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AddressRange {
    first: Ipv4Addr,
    prefix: u8,
}

impl AddressRange {
    /// The range that starts at `first`. `None` if no range of this size does, or it has fewer than four addresses.
    #[must_use]
    pub const fn new(first: Ipv4Addr, prefix: u8) -> Option<Self> {
        if prefix == 0 || prefix > 30 || first.to_bits() & (u32::MAX >> prefix) != 0 {
            return None;
        }
        Some(Self { first, prefix })
    }

    /// Its first address.
    #[must_use]
    pub const fn first(self) -> Ipv4Addr {
        self.first
    }

    /// Its last address.
    #[must_use]
    pub const fn last(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first.to_bits() | (u32::MAX >> self.prefix))
    }

    /// How many bits all its addresses share.
    #[must_use]
    pub const fn prefix(self) -> u8 {
        self.prefix
    }

    /// The address at which each machine answers its own tasks: the first one after the range's own.
    #[must_use]
    pub const fn gateway(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first.to_bits() + 1)
    }

    /// Whether an address is in it.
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
            /// The id that belongs to a name: always the same, so that it outlives whatever it is written down in.
            #[must_use]
            pub fn of(name: &str) -> Self {
                Self(fnv1a(name))
            }

            /// The refusal of an id that stands for nothing, in ECS's words.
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

/// The FNV-1a hash of 64 bits (Fowler, Noll, Vo).
pub(crate) fn fnv1a(text: &str) -> u64 {
    text.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// `awsvpcConfiguration`: where the interfaces of tasks belong.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkConfiguration {
    /// Subnets that tasks may get their address from; none means all, those to come too.
    pub subnets: Vec<SubnetId>,
    /// Their security groups; none means the default one.
    pub security_groups: Vec<SecurityGroupId>,
    /// `assignPublicIp`.
    pub assign_public_ip: bool,
}

impl NetworkConfiguration {
    /// Whether it is as good as none. A change to such a one takes away what there was.
    #[must_use]
    pub fn says_nothing(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a task may get its address from a subnet.
    #[must_use]
    pub fn allows(&self, subnet: SubnetId) -> bool {
        self.subnets.is_empty() || self.subnets.contains(&subnet)
    }

    /// Checks the numbers of things in it.
    ///
    /// # Errors
    /// `InvalidParameterException` for more subnets or security groups than ECS takes.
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

/// The part of the network that tasks in one zone get their addresses from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subnet {
    /// Its id, which follows from its zone.
    pub id: SubnetId,
    /// The zone; empty for instances that name none.
    pub zone: String,
    /// Its addresses.
    pub range: AddressRange,
    /// The address given last. The search for a free one goes on behind it, so that one just set free rests for a while.
    pub last_given: Ipv4Addr,
}

impl Subnet {
    fn new(zone: &str, range: AddressRange) -> Self {
        let last_given = Ipv4Addr::from_bits(range.first.to_bits() + 3);
        Self { id: SubnetId::of(zone), zone: zone.to_owned(), range, last_given }
    }

    /// All addresses for tasks, once each, in the order in which they should be given.
    pub fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> + use<> {
        let (first, last) = (self.range.first.to_bits() + 4, self.range.last().to_bits() - 1);
        let given = self.last_given.to_bits();
        (given + 1..=last).chain(first..=given.min(last)).map(Ipv4Addr::from_bits)
    }
}

/// Bits that tell the subnets of a network apart.
const SUBNET_BITS: u8 = 4;

/// The network of all tasks in mode `awsvpc`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    range: AddressRange,
    subnets: Vec<Subnet>,
}

impl Default for Network {
    /// `10.178.0.0/16`: 4091 tasks in each of 16 zones, in a part of the private addresses that is seldom used.
    fn default() -> Self {
        Self { range: AddressRange { first: Ipv4Addr::new(10, 178, 0, 0), prefix: 16 }, subnets: Vec::new() }
    }
}

impl Network {
    /// A network with subnets for these zones, in this order.
    ///
    /// # Errors
    /// `InvalidParameterException` if the range is larger than a /8 or too small for subnets of 16 addresses.
    pub fn new<'a>(range: AddressRange, zones: impl IntoIterator<Item = &'a str>) -> Result<Self, Invalid> {
        if !(8..=24).contains(&range.prefix) {
            let message = format!("The range of the task network must be a /8 to /24, not {range}.");
            return Err(Invalid::parameter(message));
        }
        let mut network = Self { range, subnets: Vec::new() };
        for zone in zones {
            network.add_zone(zone);
        }
        Ok(network)
    }

    /// All its addresses.
    #[must_use]
    pub fn range(&self) -> AddressRange {
        self.range
    }

    /// Its subnets in the order in which their zones came.
    #[must_use]
    pub fn subnets(&self) -> &[Subnet] {
        &self.subnets
    }

    /// A subnet.
    #[must_use]
    pub fn subnet(&self, id: SubnetId) -> Option<&Subnet> {
        self.subnets.iter().find(|subnet| subnet.id == id)
    }

    /// The subnet of a zone.
    #[must_use]
    pub fn subnet_of(&self, zone: &str) -> Option<&Subnet> {
        self.subnets.iter().find(|subnet| subnet.zone == zone)
    }

    /// Gives a zone its subnet, if it has none and there is one left. Says whether it did.
    pub fn add_zone(&mut self, zone: &str) -> bool {
        let Ok(number) = u32::try_from(self.subnets.len()) else { return false };
        if number >> SUBNET_BITS != 0 || self.subnet_of(zone).is_some() {
            return false;
        }
        let prefix = self.range.prefix + SUBNET_BITS;
        let first = Ipv4Addr::from_bits(self.range.first.to_bits() + (number << (32 - prefix)));
        self.subnets.push(Subnet::new(zone, AddressRange { first, prefix }));
        true
    }

    /// An address of a subnet was given to a task.
    pub fn gave(&mut self, subnet: SubnetId, address: Ipv4Addr) {
        for subnet in self.subnets.iter_mut().filter(|known| known.id == subnet) {
            subnet.last_given = address;
        }
    }

    /// The zones in which tasks with this configuration may run; `None` if all will do.
    #[must_use]
    pub fn zones(&self, wanted: Option<&NetworkConfiguration>) -> Option<Vec<String>> {
        let wanted = wanted.filter(|wanted| !wanted.subnets.is_empty())?;
        let allowed = self.subnets.iter().filter(|subnet| wanted.allows(subnet.id));
        Some(allowed.map(|subnet| subnet.zone.clone()).collect())
    }
}

/// The interface of a task in the task network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NetworkInterface {
    /// The subnet that its address is from.
    pub subnet: SubnetId,
    /// Its address: no other task has it until it is released.
    pub address: Ipv4Addr,
    /// The whole task network, which it reaches without a router.
    pub network: AddressRange,
    /// Whether its agent has said that nothing of the task is left, so that others may get the address.
    pub is_released: bool,
}

impl NetworkInterface {
    /// Its hardware address, which follows from the other one.
    #[must_use]
    pub const fn mac(&self) -> [u8; 6] {
        let [a, b, c, d] = self.address.octets();
        // The second bit of the first byte says that no maker gave it.
        [0x0a, 0x58, a, b, c, d]
    }

    /// The hardware address as text.
    #[must_use]
    pub fn mac_text(&self) -> String {
        let [a, b, c, d, e, f] = self.mac();
        format!("{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{f:02x}")
    }

    /// The name that its task knows itself by: `ip-10-178-0-4`.
    #[must_use]
    pub fn host_name(&self) -> String {
        let [a, b, c, d] = self.address.octets();
        format!("ip-{a}-{b}-{c}-{d}")
    }

    /// The name that AWS gives an address of a region: `ip-10-178-0-4.ec2.internal`.
    #[must_use]
    pub fn private_dns_name(&self, region: &str) -> String {
        match region {
            "us-east-1" => format!("{}.ec2.internal", self.host_name()),
            _ => format!("{}.{region}.compute.internal", self.host_name()),
        }
    }
}

/// Id of the interface of a task: `eni-` and 17 hexadecimal digits.
#[must_use]
pub fn interface_id(task: TaskId) -> String {
    format!("eni-{:017x}", (task.0 >> 64) ^ (task.0 & u128::from(u64::MAX)))
}

/// Id of what holds a task and its interface together, in the form of a UUID.
#[must_use]
pub fn attachment_id(task: TaskId) -> String {
    let digits = format!("{:032x}", !task.0);
    let part = |from: usize, to: usize| digits.get(from..to).unwrap_or_default();
    format!("{}-{}-{}-{}-{}", part(0, 8), part(8, 12), part(12, 16), part(16, 20), part(20, 32))
}
