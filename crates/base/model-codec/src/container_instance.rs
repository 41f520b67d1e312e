use barque_model::{ContainerInstance, InstanceStatus, Timestamp, Verbatim};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, required};
use crate::error::DecodeError;
use crate::id::id;

impl ToProto for ContainerInstance {
    type Proto = wire::ContainerInstance;

    fn to_proto(&self) -> wire::ContainerInstance {
        wire::ContainerInstance {
            id: self.id.to_string(),
            cluster: self.cluster.to_string(),
            name: self.name.clone(),
            status: self.status.as_str().to_owned(),
            connected: self.connected,
            connectivity_changed_at_ms: self.connectivity_changed_at.0,
            registered: Some(self.registered.to_proto()),
            reserved_ports: self.reserved_ports.to_proto(),
            attributes: self.attributes.to_proto(),
            agent_version: self.agent_version.clone(),
            runtime_version: self.runtime_version.clone(),
            registered_at_ms: self.registered_at.0,
            version: self.version,
            tags: self.tags.to_proto(),
            devices: self.devices.to_proto(),
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto for ContainerInstance {
    type Proto = wire::ContainerInstance;

    fn from_proto(proto: wire::ContainerInstance) -> Result<Self, DecodeError> {
        Ok(Self {
            id: id(&proto.id, "instance")?,
            cluster: id(&proto.cluster, "cluster")?,
            name: proto.name,
            status: parse_enum(&proto.status, "status", InstanceStatus::parse)?,
            connected: proto.connected,
            connectivity_changed_at: Timestamp(proto.connectivity_changed_at_ms),
            registered: required(proto.registered, "registered")?,
            reserved_ports: Vec::from_proto(proto.reserved_ports)?,
            attributes: Vec::from_proto(proto.attributes)?,
            agent_version: proto.agent_version,
            runtime_version: proto.runtime_version,
            registered_at: Timestamp(proto.registered_at_ms),
            version: proto.version,
            tags: Vec::from_proto(proto.tags)?,
            devices: Vec::from_proto(proto.devices)?,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}
