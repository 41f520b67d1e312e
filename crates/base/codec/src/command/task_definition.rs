use barque_model::TaskDefinitionId;
use barque_model_codec::convert::required;
use barque_model_codec::{DecodeError, FromProto, ToProto, id};
use barque_proto::log::v1 as log;
use barque_state::command::{
    DeleteTaskDefinition, DeregisterTaskDefinition, PurgeTaskDefinitions, RegisterTaskDefinition,
};

use crate::marker::Replicated;

impl ToProto<Replicated> for RegisterTaskDefinition {
    type Proto = log::RegisterTaskDefinition;

    fn to_proto(&self) -> log::RegisterTaskDefinition {
        log::RegisterTaskDefinition {
            spec: Some(self.spec.to_proto()),
            registered_by: self.registered_by.clone(),
            requires_attributes: self.requires_attributes.to_proto(),
            compatibilities: self.compatibilities.clone(),
        }
    }
}

impl FromProto<Replicated> for RegisterTaskDefinition {
    type Proto = log::RegisterTaskDefinition;

    fn from_proto(proto: log::RegisterTaskDefinition) -> Result<Self, DecodeError> {
        Ok(Self {
            spec: required(proto.spec, "spec")?,
            registered_by: proto.registered_by,
            requires_attributes: Vec::from_proto(proto.requires_attributes)?,
            compatibilities: proto.compatibilities,
        })
    }
}

impl ToProto<Replicated> for DeregisterTaskDefinition {
    type Proto = log::DeregisterTaskDefinition;

    fn to_proto(&self) -> log::DeregisterTaskDefinition {
        log::DeregisterTaskDefinition { family: self.id.family.to_string(), revision: self.id.revision }
    }
}

impl FromProto<Replicated> for DeregisterTaskDefinition {
    type Proto = log::DeregisterTaskDefinition;

    fn from_proto(proto: log::DeregisterTaskDefinition) -> Result<Self, DecodeError> {
        Ok(Self { id: id::task_definition(&proto.family, proto.revision)? })
    }
}

impl ToProto<Replicated> for DeleteTaskDefinition {
    type Proto = log::DeleteTaskDefinition;

    fn to_proto(&self) -> log::DeleteTaskDefinition {
        log::DeleteTaskDefinition { family: self.id.family.to_string(), revision: self.id.revision }
    }
}

impl FromProto<Replicated> for DeleteTaskDefinition {
    type Proto = log::DeleteTaskDefinition;

    fn from_proto(proto: log::DeleteTaskDefinition) -> Result<Self, DecodeError> {
        Ok(Self { id: id::task_definition(&proto.family, proto.revision)? })
    }
}

impl ToProto<Replicated> for PurgeTaskDefinitions {
    type Proto = log::PurgeTaskDefinitions;

    fn to_proto(&self) -> log::PurgeTaskDefinitions {
        let revision = |id: &TaskDefinitionId| log::TaskDefinitionRevision {
            family: id.family.to_string(),
            revision: id.revision,
        };
        log::PurgeTaskDefinitions { definitions: self.ids.iter().map(revision).collect() }
    }
}

impl FromProto<Replicated> for PurgeTaskDefinitions {
    type Proto = log::PurgeTaskDefinitions;

    fn from_proto(proto: log::PurgeTaskDefinitions) -> Result<Self, DecodeError> {
        let id = |definition: &log::TaskDefinitionRevision| {
            id::task_definition(&definition.family, definition.revision)
        };
        Ok(Self { ids: proto.definitions.iter().map(id).collect::<Result<_, _>>()? })
    }
}
