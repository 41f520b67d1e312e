use barque_model::{InstanceStatus, Verbatim};
use barque_model_codec::convert::{parse_enum, required};
use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{DeregisterInstance, RegisterInstance, SetInstanceStatus, SetInstancesConnected};

use crate::marker::Replicated;

impl ToProto<Replicated> for RegisterInstance {
    type Proto = log::RegisterInstance;

    fn to_proto(&self) -> log::RegisterInstance {
        log::RegisterInstance {
            id: self.id.to_string(),
            cluster: self.cluster.to_string(),
            name: self.name.clone(),
            registered: Some(self.registered.to_proto()),
            reserved_ports: self.reserved_ports.to_proto(),
            attributes: self.attributes.to_proto(),
            agent_version: self.agent_version.clone(),
            runtime_version: self.runtime_version.clone(),
            devices: self.devices.to_proto(),
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto<Replicated> for RegisterInstance {
    type Proto = log::RegisterInstance;

    fn from_proto(proto: log::RegisterInstance) -> Result<Self, DecodeError> {
        Ok(Self {
            id: id(&proto.id, "instance")?,
            cluster: id(&proto.cluster, "cluster")?,
            name: proto.name,
            registered: required(proto.registered, "registered")?,
            reserved_ports: Vec::from_proto(proto.reserved_ports)?,
            attributes: Vec::from_proto(proto.attributes)?,
            agent_version: proto.agent_version,
            runtime_version: proto.runtime_version,
            devices: Vec::from_proto(proto.devices)?,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}

impl ToProto<Replicated> for SetInstanceStatus {
    type Proto = log::SetInstanceStatus;

    fn to_proto(&self) -> log::SetInstanceStatus {
        log::SetInstanceStatus {
            cluster: self.cluster.to_string(),
            instance: self.instance.to_string(),
            status: self.status.as_str().to_owned(),
        }
    }
}

impl FromProto<Replicated> for SetInstanceStatus {
    type Proto = log::SetInstanceStatus;

    fn from_proto(proto: log::SetInstanceStatus) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            instance: id(&proto.instance, "instance")?,
            status: parse_enum(&proto.status, "status", InstanceStatus::parse)?,
        })
    }
}

impl ToProto<Replicated> for SetInstancesConnected {
    type Proto = log::SetInstancesConnected;

    fn to_proto(&self) -> log::SetInstancesConnected {
        let change = |(instance, connected): &(barque_model::InstanceId, bool)| log::ConnectivityChange {
            instance: instance.to_string(),
            connected: *connected,
        };
        log::SetInstancesConnected { changes: self.changes.iter().map(change).collect() }
    }
}

impl FromProto<Replicated> for SetInstancesConnected {
    type Proto = log::SetInstancesConnected;

    fn from_proto(proto: log::SetInstancesConnected) -> Result<Self, DecodeError> {
        let change =
            |change: log::ConnectivityChange| Ok((id(&change.instance, "instance")?, change.connected));
        Ok(Self { changes: proto.changes.into_iter().map(change).collect::<Result<_, DecodeError>>()? })
    }
}

impl ToProto<Replicated> for DeregisterInstance {
    type Proto = log::DeregisterInstance;

    fn to_proto(&self) -> log::DeregisterInstance {
        log::DeregisterInstance {
            cluster: self.cluster.to_string(),
            instance: self.instance.to_string(),
            force: self.force,
        }
    }
}

impl FromProto<Replicated> for DeregisterInstance {
    type Proto = log::DeregisterInstance;

    fn from_proto(proto: log::DeregisterInstance) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            instance: id(&proto.instance, "instance")?,
            force: proto.force,
        })
    }
}
