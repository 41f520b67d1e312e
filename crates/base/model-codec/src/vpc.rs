//! Encoding of VPCs, their subnets and the interfaces that belong to no task.

use std::net::Ipv4Addr;

use barque_model::{Egress, ManagedInterface, Subnet, Vpc, VpcId};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;
use crate::id::{id, ids, optional, to_strings};

/// Encodes a VPC ID in a field that is empty for the default VPC.
pub(crate) fn optional_vpc_text(vpc: VpcId) -> String {
    if vpc == VpcId::DEFAULT { String::new() } else { vpc.to_string() }
}

/// The inverse of [`optional_vpc_text`].
pub(crate) fn optional_vpc(text: &str) -> Result<VpcId, DecodeError> {
    Ok(optional(text, "vpc")?.unwrap_or(VpcId::DEFAULT))
}

/// Parses an IPv4 address.
pub fn address(text: &str, field: &'static str) -> Result<Ipv4Addr, DecodeError> {
    text.parse().map_err(|invalid| DecodeError::corrupt(field, invalid))
}

/// Parses the target of a default route.
pub fn egress(text: &str) -> Result<Egress, DecodeError> {
    Egress::parse(text).ok_or(DecodeError::UnknownVariant { field: "egress" })
}

impl ToProto for Vpc {
    type Proto = wire::Vpc;

    fn to_proto(&self) -> wire::Vpc {
        wire::Vpc { id: self.id.to_string(), range: self.range.to_string(), vni: self.vni }
    }
}

impl FromProto for Vpc {
    type Proto = wire::Vpc;

    fn from_proto(proto: wire::Vpc) -> Result<Self, DecodeError> {
        Ok(Self { id: id(&proto.id, "id")?, range: id(&proto.range, "range")?, vni: proto.vni })
    }
}

impl ToProto for Subnet {
    type Proto = wire::VpcSubnet;

    fn to_proto(&self) -> wire::VpcSubnet {
        wire::VpcSubnet {
            id: self.id.to_string(),
            vpc: self.vpc.to_string(),
            zone: self.zone.clone(),
            range: self.range.to_string(),
            egress: self.egress.to_string(),
            last_allocated: self.last_allocated.to_string(),
        }
    }
}

impl FromProto for Subnet {
    type Proto = wire::VpcSubnet;

    fn from_proto(proto: wire::VpcSubnet) -> Result<Self, DecodeError> {
        Ok(Self {
            id: id(&proto.id, "id")?,
            vpc: id(&proto.vpc, "vpc")?,
            zone: proto.zone,
            range: id(&proto.range, "range")?,
            egress: egress(&proto.egress)?,
            last_allocated: address(&proto.last_allocated, "last_allocated")?,
        })
    }
}

impl ToProto for ManagedInterface {
    type Proto = wire::ManagedInterface;

    fn to_proto(&self) -> wire::ManagedInterface {
        wire::ManagedInterface {
            id: self.id.to_string(),
            owner: self.owner.clone(),
            vpc: self.vpc.to_string(),
            subnet: self.subnet.to_string(),
            address: self.address.to_string(),
            security_groups: to_strings(&self.security_groups),
            instance: self.instance.to_string(),
        }
    }
}

impl FromProto for ManagedInterface {
    type Proto = wire::ManagedInterface;

    fn from_proto(proto: wire::ManagedInterface) -> Result<Self, DecodeError> {
        Ok(Self {
            id: id(&proto.id, "id")?,
            owner: proto.owner,
            vpc: id(&proto.vpc, "vpc")?,
            subnet: id(&proto.subnet, "subnet")?,
            address: address(&proto.address, "address")?,
            security_groups: ids(&proto.security_groups, "security_groups")?,
            instance: id(&proto.instance, "instance")?,
        })
    }
}
