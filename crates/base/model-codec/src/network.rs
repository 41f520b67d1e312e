use barque_model::{
    ManagedInterface, Network, NetworkConfiguration, NetworkInterface, Subnet, SubnetId, Vpc,
};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;
use crate::id::{id, ids, to_strings};
use crate::vpc::{address, optional_vpc, optional_vpc_text};

impl ToProto for NetworkConfiguration {
    type Proto = wire::NetworkConfiguration;

    fn to_proto(&self) -> wire::NetworkConfiguration {
        wire::NetworkConfiguration {
            subnets: to_strings(&self.subnets),
            security_groups: to_strings(&self.security_groups),
            assign_public_ip: self.assign_public_ip,
        }
    }
}

impl FromProto for NetworkConfiguration {
    type Proto = wire::NetworkConfiguration;

    fn from_proto(proto: wire::NetworkConfiguration) -> Result<Self, DecodeError> {
        Ok(Self {
            subnets: ids(&proto.subnets, "subnets")?,
            security_groups: ids(&proto.security_groups, "security_groups")?,
            assign_public_ip: proto.assign_public_ip,
        })
    }
}

impl ToProto for NetworkInterface {
    type Proto = wire::NetworkInterface;

    fn to_proto(&self) -> wire::NetworkInterface {
        wire::NetworkInterface {
            subnet: self.subnet.to_string(),
            address: self.address.to_string(),
            network: self.network.to_string(),
            released: self.is_released,
            vpc: optional_vpc_text(self.vpc),
        }
    }
}

impl FromProto for NetworkInterface {
    type Proto = wire::NetworkInterface;

    fn from_proto(proto: wire::NetworkInterface) -> Result<Self, DecodeError> {
        Ok(Self {
            subnet: id(&proto.subnet, "subnet")?,
            address: address(&proto.address, "address")?,
            network: id(&proto.network, "network")?,
            is_released: proto.released,
            vpc: optional_vpc(&proto.vpc)?,
        })
    }
}

impl ToProto for Network {
    type Proto = wire::Network;

    fn to_proto(&self) -> wire::Network {
        let subnets = self.subnets().iter().map(|subnet| wire::Subnet {
            zone: subnet.zone.clone(),
            last_given: subnet.last_allocated.to_string(),
        });
        wire::Network {
            range: self.range().to_string(),
            subnets: subnets.collect(),
            vpcs: self.created_vpcs.values().map(ToProto::to_proto).collect(),
            vpc_subnets: self.created_subnets.values().map(ToProto::to_proto).collect(),
            interfaces: self.interfaces().map(ToProto::to_proto).collect(),
            version: self.version,
        }
    }
}

impl FromProto for Network {
    type Proto = wire::Network;

    fn from_proto(proto: wire::Network) -> Result<Self, DecodeError> {
        let zones = proto.subnets.iter().map(|subnet| subnet.zone.as_str());
        let network = Self::new(id(&proto.range, "range")?, zones);
        let mut network = network.map_err(|invalid| DecodeError::corrupt("range", invalid))?;
        for subnet in &proto.subnets {
            network.record_allocation(SubnetId::of(&subnet.zone), address(&subnet.last_given, "last_given")?);
        }
        let vpcs = Vec::<Vpc>::from_proto(proto.vpcs)?;
        let subnets = Vec::<Subnet>::from_proto(proto.vpc_subnets)?;
        let interfaces = Vec::<ManagedInterface>::from_proto(proto.interfaces)?;
        network.created_vpcs = vpcs.into_iter().map(|vpc| (vpc.id, vpc)).collect();
        network.created_subnets = subnets.into_iter().map(|subnet| (subnet.id, subnet)).collect();
        network.interfaces = interfaces.into_iter().map(|interface| (interface.id, interface)).collect();
        network.version = proto.version;
        Ok(network)
    }
}
