use barque_model::container_definition::{ApplicationProtocol, PortMapping, PortRange};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_optional_enum};
use crate::error::DecodeError;
use crate::id::port;
use crate::resource::protocol;

impl ToProto for PortMapping {
    type Proto = wire::PortMapping;

    fn to_proto(&self) -> wire::PortMapping {
        wire::PortMapping {
            container_port: u32::from(self.container_port),
            host_port: u32::from(self.host_port),
            protocol: self.protocol.as_str().to_owned(),
            name: self.name.clone(),
            container_port_range: self
                .container_port_range
                .map(|range| range.to_string())
                .unwrap_or_default(),
            application_protocol: self
                .application_protocol
                .map_or("", ApplicationProtocol::as_str)
                .to_owned(),
        }
    }
}

impl FromProto for PortMapping {
    type Proto = wire::PortMapping;

    fn from_proto(proto: wire::PortMapping) -> Result<Self, DecodeError> {
        Ok(Self {
            container_port: port(proto.container_port, "container_port")?,
            container_port_range: parse_optional_enum(
                &proto.container_port_range,
                "container_port_range",
                PortRange::parse,
            )?,
            host_port: port(proto.host_port, "host_port")?,
            protocol: protocol(&proto.protocol)?,
            name: proto.name,
            application_protocol: parse_optional_enum(
                &proto.application_protocol,
                "application_protocol",
                ApplicationProtocol::parse,
            )?,
        })
    }
}
