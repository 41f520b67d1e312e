//! Task network commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::network::AddressRange;
use barque_model::security_group::RuleDetails;
use barque_model::{Egress, InstanceId, InterfaceId, SecurityGroupId, SecurityGroupRule, SubnetId, VpcId};
use barque_store::Commit;
use core::net::Ipv4Addr;

/// Changes the CIDR block of the default VPC. Subnets keep their IDs and zones. Rejected while any interface
/// holds an address in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetNetworkRange {
    /// A /8 to /24.
    pub range: AddressRange,
}

/// Changes VPCs, subnets, security groups and interfaces atomically with rows of the resource store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeNetwork {
    /// The changes, in order.
    pub changes: Vec<NetworkChange>,
    /// The [`Network::version`](barque_model::Network::version) that the command is based on. If it differs,
    /// the command is rejected as a conflict.
    pub version: Option<u64>,
    /// The conditions and writes on rows.
    pub commit: Commit,
}

/// One step of a [`ChangeNetwork`] command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkChange {
    /// Creates a VPC with its default security group.
    CreateVpc {
        /// An unused ID.
        id: VpcId,
        /// A /16 to /28, which may overlap other VPCs.
        range: AddressRange,
    },
    /// Deletes a VPC that has no subnets and only its default security group.
    DeleteVpc(VpcId),
    /// Creates a subnet.
    CreateSubnet {
        /// An unused ID.
        id: SubnetId,
        /// A VPC other than the default one.
        vpc: VpcId,
        /// Availability zone.
        zone: String,
        /// A /16 to /28 inside the VPC.
        range: AddressRange,
        /// Where the default route leads.
        egress: Egress,
    },
    /// Changes where a subnet's default route leads. This also affects running tasks.
    SetSubnetEgress {
        /// The subnet.
        subnet: SubnetId,
        /// The new target.
        egress: Egress,
    },
    /// Deletes a subnet that no task, service or interface uses.
    DeleteSubnet(SubnetId),
    /// Creates a security group that allows all egress and no ingress.
    CreateSecurityGroup {
        /// The VPC.
        vpc: VpcId,
        /// Name, from which [`SecurityGroupId::in_vpc`] derives the ID.
        name: String,
        /// User-supplied description.
        description: String,
    },
    /// Revokes and then adds rules of a security group.
    ChangeRules {
        /// The group.
        group: SecurityGroupId,
        /// Rules to remove; all must exist.
        revoked: Vec<SecurityGroupRule>,
        /// Rules to add. Groups that they refer to must be in the same VPC.
        allowed: Vec<(SecurityGroupRule, RuleDetails)>,
    },
    /// Deletes a security group that nothing refers to.
    DeleteSecurityGroup(SecurityGroupId),
    /// Creates an interface that belongs to no task.
    CreateInterface {
        /// An unused ID.
        id: InterfaceId,
        /// The resource that must delete the interface.
        owner: String,
        /// The subnet.
        subnet: SubnetId,
        /// Groups of the subnet's VPC; without any, all traffic is allowed.
        security_groups: Vec<SecurityGroupId>,
        /// The instance that hosts the interface. It must support VPCs.
        instance: InstanceId,
        /// The address; `None` allocates the next free one.
        address: Option<Ipv4Addr>,
    },
    /// Replaces the security groups of an interface.
    SetInterfaceGroups {
        /// The interface.
        id: InterfaceId,
        /// Groups of its VPC; without any, all traffic is allowed.
        security_groups: Vec<SecurityGroupId>,
    },
    /// Deletes an interface and frees its address.
    DeleteInterface(InterfaceId),
}
