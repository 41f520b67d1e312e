//! Encoding of resource amounts, ports and devices.

use barque_model::container_definition::ResourceType;
use barque_model::device::{Device, DeviceShare};
use barque_model::{Port, Protocol, Resources};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, required};
use crate::error::DecodeError;
use crate::id::port;

impl ToProto for Resources {
    type Proto = wire::Resources;

    fn to_proto(&self) -> wire::Resources {
        let Self { cpu_units, memory_mib } = *self;
        wire::Resources { cpu_units, memory_mib }
    }
}

impl FromProto for Resources {
    type Proto = wire::Resources;

    fn from_proto(proto: wire::Resources) -> Result<Self, DecodeError> {
        Ok(Self { cpu_units: proto.cpu_units, memory_mib: proto.memory_mib })
    }
}

impl ToProto for Port {
    type Proto = wire::Port;

    fn to_proto(&self) -> wire::Port {
        let Self { protocol, number } = *self;
        wire::Port { protocol: protocol.as_str().to_owned(), number: u32::from(number) }
    }
}

impl FromProto for Port {
    type Proto = wire::Port;

    fn from_proto(proto: wire::Port) -> Result<Self, DecodeError> {
        Ok(Self { protocol: protocol(&proto.protocol)?, number: port(proto.number, "port")? })
    }
}

impl ToProto for Device {
    type Proto = wire::InstanceDevice;

    fn to_proto(&self) -> wire::InstanceDevice {
        wire::InstanceDevice { kind: self.kind.as_str().to_owned(), id: self.id.clone() }
    }
}

impl FromProto for Device {
    type Proto = wire::InstanceDevice;

    fn from_proto(proto: wire::InstanceDevice) -> Result<Self, DecodeError> {
        Ok(Self { kind: parse_enum(&proto.kind, "kind", ResourceType::parse)?, id: proto.id })
    }
}

impl ToProto for DeviceShare {
    type Proto = wire::DeviceShare;

    fn to_proto(&self) -> wire::DeviceShare {
        wire::DeviceShare {
            container: self.container.clone(),
            device: Some(self.device.to_proto()),
            thousandths: self.thousandths,
        }
    }
}

impl FromProto for DeviceShare {
    type Proto = wire::DeviceShare;

    fn from_proto(proto: wire::DeviceShare) -> Result<Self, DecodeError> {
        Ok(Self {
            container: proto.container,
            device: required(proto.device, "device")?,
            thousandths: proto.thousandths,
        })
    }
}

/// Parses a transport protocol name.
pub(crate) fn protocol(text: &str) -> Result<Protocol, DecodeError> {
    parse_enum(text, "protocol", |text| match text {
        "tcp" => Some(Protocol::Tcp),
        "udp" => Some(Protocol::Udp),
        _ => None,
    })
}
