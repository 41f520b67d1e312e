use barque_model_codec::capacity_provider::instances;
use barque_model_codec::convert::required;
use barque_model_codec::id::{id, to_strings};
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{
    CreateCapacityProvider, DeleteCapacityProvider, ScaleFleet, UpdateCapacityProvider,
};

use crate::marker::Replicated;

impl ToProto<Replicated> for CreateCapacityProvider {
    type Proto = log::CreateCapacityProvider;

    fn to_proto(&self) -> log::CreateCapacityProvider {
        log::CreateCapacityProvider {
            name: self.name.to_string(),
            group: self.group.clone(),
            settings: Some(self.settings.to_proto()),
            tags: self.tags.to_proto(),
        }
    }
}

impl FromProto<Replicated> for CreateCapacityProvider {
    type Proto = log::CreateCapacityProvider;

    fn from_proto(proto: log::CreateCapacityProvider) -> Result<Self, DecodeError> {
        Ok(Self {
            name: id(&proto.name, "name")?,
            group: proto.group,
            settings: required(proto.settings, "settings")?,
            tags: Vec::from_proto(proto.tags)?,
        })
    }
}

impl ToProto<Replicated> for UpdateCapacityProvider {
    type Proto = log::UpdateCapacityProvider;

    fn to_proto(&self) -> log::UpdateCapacityProvider {
        log::UpdateCapacityProvider { name: self.name.to_string(), settings: Some(self.settings.to_proto()) }
    }
}

impl FromProto<Replicated> for UpdateCapacityProvider {
    type Proto = log::UpdateCapacityProvider;

    fn from_proto(proto: log::UpdateCapacityProvider) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")?, settings: required(proto.settings, "settings")? })
    }
}

impl ToProto<Replicated> for DeleteCapacityProvider {
    type Proto = log::DeleteCapacityProvider;

    fn to_proto(&self) -> log::DeleteCapacityProvider {
        log::DeleteCapacityProvider { name: self.name.to_string() }
    }
}

impl FromProto<Replicated> for DeleteCapacityProvider {
    type Proto = log::DeleteCapacityProvider;

    fn from_proto(proto: log::DeleteCapacityProvider) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")? })
    }
}

impl ToProto<Replicated> for ScaleFleet {
    type Proto = log::ScaleFleet;

    fn to_proto(&self) -> log::ScaleFleet {
        log::ScaleFleet {
            capacity_provider: self.provider.to_string(),
            size: self.size,
            leaving: to_strings(&self.leaving),
        }
    }
}

impl FromProto<Replicated> for ScaleFleet {
    type Proto = log::ScaleFleet;

    fn from_proto(proto: log::ScaleFleet) -> Result<Self, DecodeError> {
        Ok(Self {
            provider: id(&proto.capacity_provider, "capacity_provider")?,
            size: proto.size,
            leaving: instances(&proto.leaving)?,
        })
    }
}
