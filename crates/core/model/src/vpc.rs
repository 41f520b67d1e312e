//! VPCs: isolated address ranges with their subnets and the interfaces that belong to no task.
//!
//! The default VPC is the range and the per-zone subnets of [`Network`]. Users create the others, whose ranges
//! may overlap, so an address is unique only together with its VPC.

mod error;

pub use error::{NetworkError, NetworkErrorCode};

use crate::id::InstanceId;
use crate::limits;
use crate::network::{
    AddressRange, InterfaceId, Network, NetworkConfiguration, SecurityGroupId, Subnet, SubnetId, VpcId,
    fnv1a, mac_string,
};
use crate::status::wire_enum;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::Ipv4Addr;
use core::ops::RangeInclusive;

/// The VXLAN IDs of VPCs other than the default one, whose ID is above this range. Hosts filter by the
/// upper 12 bits, and use the lower 12 as the host part of an address.
pub const VNI_RANGE: RangeInclusive<u32> = 0xb002..=0xbffe;

/// Prefix lengths that EC2 accepts for VPCs and subnets.
const PREFIXES: RangeInclusive<u8> = 16..=28;

impl VpcId {
    /// The default VPC, which always exists.
    pub const DEFAULT: Self = Self(fnv1a("default"));
}

/// A virtual private cloud.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vpc {
    /// VPC ID.
    pub id: VpcId,
    /// CIDR block.
    pub range: AddressRange,
    /// The VXLAN network identifier that separates this VPC's traffic between hosts.
    pub vni: u32,
}

wire_enum!(
    /// Where a subnet's default route leads.
    Egress {
        /// Nowhere: traffic stays in the VPC.
        None = "none",
        /// A NAT gateway: all interfaces can connect to outside addresses.
        Nat = "nat",
        /// An internet gateway: only interfaces with a public address can connect to outside addresses.
        InternetGateway = "internet-gateway",
    }
);

impl Egress {
    /// Returns whether an interface can connect to addresses outside its VPC.
    #[must_use]
    pub const fn allows(self, has_public_address: bool) -> bool {
        match self {
            Self::None => false,
            Self::Nat => true,
            Self::InternetGateway => has_public_address,
        }
    }
}

/// A network interface that belongs to no task, such as that of a load balancer node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManagedInterface {
    /// Interface ID.
    pub id: InterfaceId,
    /// The resource that created the interface and must delete it, such as a load balancer's ARN.
    pub owner: String,
    /// The VPC of the subnet.
    pub vpc: VpcId,
    /// The subnet of the address.
    pub subnet: SubnetId,
    /// The address.
    pub address: Ipv4Addr,
    /// The security groups. Without any, all traffic is allowed, as for a Network Load Balancer.
    pub security_groups: Vec<SecurityGroupId>,
    /// The instance that hosts the interface. It may have been deregistered since.
    pub instance: InstanceId,
}

impl ManagedInterface {
    /// Returns the MAC address in colon notation.
    #[must_use]
    pub fn mac_string(&self) -> String {
        mac_string(self.address)
    }
}

impl Network {
    /// Returns a VPC.
    #[must_use]
    pub fn vpc(&self, id: VpcId) -> Option<Vpc> {
        if id == VpcId::DEFAULT { Some(self.default_vpc()) } else { self.created_vpcs.get(&id).copied() }
    }

    /// Returns the default VPC, followed by the others in the order of their IDs.
    pub fn vpcs(&self) -> impl Iterator<Item = Vpc> + '_ {
        [self.default_vpc()].into_iter().chain(self.created_vpcs.values().copied())
    }

    fn default_vpc(&self) -> Vpc {
        Vpc { id: VpcId::DEFAULT, range: self.range(), vni: self.range().first().to_bits() >> 8 }
    }

    /// Returns the subnets of the default VPC, followed by the others in the order of their IDs.
    pub fn all_subnets(&self) -> impl Iterator<Item = &Subnet> {
        self.subnets().iter().chain(self.created_subnets.values())
    }

    /// Returns the subnets of a VPC.
    pub fn subnets_of(&self, vpc: VpcId) -> impl Iterator<Item = &Subnet> {
        self.all_subnets().filter(move |subnet| subnet.vpc == vpc)
    }

    /// Returns the existing subnets in which tasks with this configuration may get an address.
    pub fn allowed_subnets<'a>(
        &'a self,
        configuration: Option<&'a NetworkConfiguration>,
    ) -> impl Iterator<Item = &'a Subnet> {
        let is_allowed = move |id| configuration.is_none_or(|configuration| configuration.allows(id));
        let named = configuration.into_iter().flat_map(|configuration| &configuration.subnets);
        let default = self.subnets().iter().filter(move |subnet| is_allowed(subnet.id));
        default.chain(named.filter_map(|id| self.created_subnets.get(id)))
    }

    /// Returns the VPC of tasks with this configuration: that of its subnets, or the default VPC.
    #[must_use]
    pub fn vpc_of(&self, configuration: Option<&NetworkConfiguration>) -> VpcId {
        self.allowed_subnets(configuration).next().map_or(VpcId::DEFAULT, |subnet| subnet.vpc)
    }

    /// Returns an interface that belongs to no task.
    #[must_use]
    pub fn interface(&self, id: InterfaceId) -> Option<&ManagedInterface> {
        self.interfaces.get(&id)
    }

    /// Returns the interfaces that belong to no task, sorted by ID.
    pub fn interfaces(&self) -> impl Iterator<Item = &ManagedInterface> {
        self.interfaces.values()
    }

    /// Adds a VPC and allocates its VXLAN ID.
    ///
    /// # Errors
    ///
    /// Fails if the range is not allowed, the ID is in use or the quota is reached.
    pub fn create_vpc(&mut self, id: VpcId, range: AddressRange) -> Result<(), NetworkError> {
        let is_reserved = matches!(range.first().octets(), [0 | 127 | 224.., ..] | [169, 254, ..]);
        if is_reserved || !PREFIXES.contains(&range.prefix()) {
            return Err(NetworkErrorCode::VpcRange.error(format!("The CIDR '{range}' is invalid.")));
        }
        if self.vpc(id).is_some() {
            return Err(NetworkError::duplicate_id(id));
        }
        // Starting at a hash makes it unlikely that a lagging host still uses the VXLAN ID for a deleted VPC.
        let start = VNI_RANGE.start() + id.0 as u32 % (VNI_RANGE.end() - VNI_RANGE.start());
        let is_free = |vni: &u32| self.created_vpcs.values().all(|vpc| vpc.vni != *vni);
        let vni = (start..=*VNI_RANGE.end()).chain(VNI_RANGE).find(is_free);
        let Some(vni) = vni.filter(|_| self.created_vpcs.len() < limits::VPCS_MAX) else {
            return Err(NetworkErrorCode::VpcLimit.error("The maximum number of VPCs has been reached."));
        };
        self.created_vpcs.insert(id, Vpc { id, range, vni });
        Ok(())
    }

    /// Adds a subnet to a VPC other than the default one.
    ///
    /// # Errors
    ///
    /// Fails if the VPC does not exist, the range is outside it or overlaps another subnet, or the quota is
    /// reached.
    pub fn create_subnet(&mut self, subnet: Subnet) -> Result<(), NetworkError> {
        let Subnet { id, range, .. } = subnet;
        let vpc = self.find_created_vpc(subnet.vpc)?;
        let is_inside = vpc.range.contains(range.first()) && vpc.range.contains(range.last());
        if !is_inside || !PREFIXES.contains(&range.prefix()) {
            return Err(NetworkErrorCode::SubnetRange.error(format!("The CIDR '{range}' is invalid.")));
        }
        if self.subnet(id).is_some() {
            return Err(NetworkError::duplicate_id(id));
        }
        let overlaps =
            |other: &Subnet| other.range.contains(range.first()) || range.contains(other.range.first());
        if self.subnets_of(vpc.id).any(overlaps) {
            let message = format!("The CIDR '{range}' conflicts with another subnet");
            return Err(NetworkErrorCode::SubnetConflict.error(message));
        }
        if self.subnets_of(vpc.id).count() >= limits::SUBNETS_PER_VPC_MAX {
            return Err(
                NetworkErrorCode::SubnetLimit.error("The maximum number of subnets has been reached.")
            );
        }
        self.created_subnets.insert(id, subnet);
        Ok(())
    }

    /// Returns a VPC that may be changed.
    ///
    /// # Errors
    ///
    /// Fails for the default VPC and for an unknown one.
    pub fn find_created_vpc(&self, id: VpcId) -> Result<Vpc, NetworkError> {
        if id == VpcId::DEFAULT {
            return Err(NetworkErrorCode::NotPermitted.error(
                "The default VPC and its subnets cannot be changed: it has one subnet per zone, with outbound \
                 access. Create another VPC instead.",
            ));
        }
        self.vpc(id).ok_or_else(|| NetworkError::vpc_not_found(id))
    }

    /// Returns a subnet that may be changed.
    ///
    /// # Errors
    ///
    /// Fails for a subnet of the default VPC and for an unknown one.
    pub fn find_created_subnet(&self, id: SubnetId) -> Result<&Subnet, NetworkError> {
        let subnet = self.subnet(id).ok_or_else(|| NetworkError::subnet_not_found(id))?;
        self.find_created_vpc(subnet.vpc).map(|_| subnet)
    }
}
