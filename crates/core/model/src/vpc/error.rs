//! Errors of changes to VPCs, with EC2's codes and messages.

use crate::network::{InterfaceId, SecurityGroupId, SubnetId, VpcId};
use crate::status::wire_enum;
use alloc::format;
use alloc::string::String;
use core::fmt;

wire_enum!(
    /// EC2's code for a rejected network change.
    NetworkErrorCode {
        /// Another resource depends on the one to be deleted.
        DependencyViolation = "DependencyViolation",
        /// A parameter is invalid, or resources belong to different VPCs.
        InvalidParameter = "InvalidParameterValue",
        /// The change is not possible for this resource.
        NotPermitted = "OperationNotPermitted",
        /// The VPC does not exist.
        VpcNotFound = "InvalidVpcID.NotFound",
        /// The VPC's range is reserved, too large or too small.
        VpcRange = "InvalidVpc.Range",
        /// The quota of VPCs is reached.
        VpcLimit = "VpcLimitExceeded",
        /// The subnet does not exist.
        SubnetNotFound = "InvalidSubnetID.NotFound",
        /// The subnet's range is outside its VPC, too large or too small.
        SubnetRange = "InvalidSubnet.Range",
        /// The subnet overlaps another.
        SubnetConflict = "InvalidSubnet.Conflict",
        /// The quota of subnets is reached.
        SubnetLimit = "SubnetLimitExceeded",
        /// The subnet has no free address.
        SubnetFull = "InsufficientFreeAddressesInSubnet",
        /// The requested address is not free.
        AddressInUse = "InvalidIPAddress.InUse",
        /// The security group does not exist.
        GroupNotFound = "InvalidGroup.NotFound",
        /// The VPC has a security group of this name.
        GroupDuplicate = "InvalidGroup.Duplicate",
        /// A default security group cannot be deleted.
        CannotDelete = "CannotDelete",
        /// The quota of security groups is reached.
        GroupLimit = "SecurityGroupLimitExceeded",
        /// The rule does not exist.
        RuleNotFound = "InvalidPermission.NotFound",
        /// The rule exists.
        RuleDuplicate = "InvalidPermission.Duplicate",
        /// The quota of rules is reached.
        RuleLimit = "RulesPerSecurityGroupLimitExceeded",
        /// The interface does not exist.
        InterfaceNotFound = "InvalidNetworkInterfaceID.NotFound",
        /// The quota of interfaces is reached.
        InterfaceLimit = "NetworkInterfaceLimitExceeded",
    }
);

impl NetworkErrorCode {
    /// Returns an error with this code.
    pub fn error(self, message: impl Into<String>) -> NetworkError {
        NetworkError { code: self, message: message.into() }
    }
}

/// A rejected change to a VPC, a subnet, a security group or an interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkError {
    /// EC2's error code.
    pub code: NetworkErrorCode,
    /// EC2's message, where it is known.
    pub message: String,
}

impl NetworkError {
    /// Returns the error for an unknown VPC.
    #[must_use]
    pub fn vpc_not_found(id: VpcId) -> Self {
        NetworkErrorCode::VpcNotFound.error(format!("The vpc ID '{id}' does not exist"))
    }

    /// Returns the error for an unknown subnet.
    #[must_use]
    pub fn subnet_not_found(id: SubnetId) -> Self {
        NetworkErrorCode::SubnetNotFound.error(format!("The subnet ID '{id}' does not exist"))
    }

    /// Returns the error for an unknown security group.
    #[must_use]
    pub fn group_not_found(id: SecurityGroupId) -> Self {
        NetworkErrorCode::GroupNotFound.error(format!("The security group '{id}' does not exist"))
    }

    /// Returns the error for an unknown interface.
    #[must_use]
    pub fn interface_not_found(id: InterfaceId) -> Self {
        NetworkErrorCode::InterfaceNotFound.error(format!("The networkInterface ID '{id}' does not exist"))
    }

    /// Returns the error for a new resource whose ID is in use.
    pub fn duplicate_id(id: impl fmt::Display) -> Self {
        NetworkErrorCode::InvalidParameter.error(format!("The ID '{id}' is already in use."))
    }
}

impl fmt::Display for NetworkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl core::error::Error for NetworkError {}
