use std::net::Ipv4Addr;
use std::str::FromStr;

use barque_model::{Network, NetworkConfiguration, NetworkInterface, SubnetId};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;
use crate::id::{id, ids, to_strings};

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
        wire::Network { range: self.range().to_string(), subnets: subnets.collect() }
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
        Ok(network)
    }
}

fn address(text: &str, field: &'static str) -> Result<Ipv4Addr, DecodeError> {
    Ipv4Addr::from_str(text).map_err(|invalid| DecodeError::corrupt(field, invalid))
}
