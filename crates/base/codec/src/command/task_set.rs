use barque_model::DeploymentId;
use barque_model_codec::convert::required;
use barque_model_codec::task_set::share;
use barque_model_codec::{DecodeError, FromProto, ToProto, id};
use barque_proto::log::v1 as log;
use barque_state::command::{CreateTaskSet, DeleteTaskSet, PromoteTaskSet, ScaleTaskSet};

use crate::marker::Replicated;

impl ToProto<Replicated> for CreateTaskSet {
    type Proto = log::CreateTaskSet;

    fn to_proto(&self) -> log::CreateTaskSet {
        log::CreateTaskSet {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            id: self.id.0,
            family: self.definition.family.to_string(),
            revision: self.definition.revision,
            task_set: Some(self.task_set.to_proto()),
            token: self.token.to_proto(),
        }
    }
}

impl FromProto<Replicated> for CreateTaskSet {
    type Proto = log::CreateTaskSet;

    fn from_proto(proto: log::CreateTaskSet) -> Result<Self, DecodeError> {
        Ok(Self {
            key: id::service_key(&proto.cluster, &proto.name)?,
            id: DeploymentId(proto.id),
            definition: id::task_definition(&proto.family, proto.revision)?,
            task_set: required(proto.task_set, "task_set")?,
            token: Option::from_proto(proto.token)?,
        })
    }
}

impl ToProto<Replicated> for ScaleTaskSet {
    type Proto = log::ScaleTaskSet;

    fn to_proto(&self) -> log::ScaleTaskSet {
        log::ScaleTaskSet {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            id: self.id.0,
            scale_thousandths: self.scale.thousandths(),
        }
    }
}

impl FromProto<Replicated> for ScaleTaskSet {
    type Proto = log::ScaleTaskSet;

    fn from_proto(proto: log::ScaleTaskSet) -> Result<Self, DecodeError> {
        Ok(Self {
            key: id::service_key(&proto.cluster, &proto.name)?,
            id: DeploymentId(proto.id),
            scale: share(proto.scale_thousandths, "scale_thousandths")?,
        })
    }
}

impl ToProto<Replicated> for PromoteTaskSet {
    type Proto = log::PromoteTaskSet;

    fn to_proto(&self) -> log::PromoteTaskSet {
        log::PromoteTaskSet {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            id: self.id.0,
        }
    }
}

impl FromProto<Replicated> for PromoteTaskSet {
    type Proto = log::PromoteTaskSet;

    fn from_proto(proto: log::PromoteTaskSet) -> Result<Self, DecodeError> {
        Ok(Self { key: id::service_key(&proto.cluster, &proto.name)?, id: DeploymentId(proto.id) })
    }
}

impl ToProto<Replicated> for DeleteTaskSet {
    type Proto = log::DeleteTaskSet;

    fn to_proto(&self) -> log::DeleteTaskSet {
        log::DeleteTaskSet {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            id: self.id.0,
            force: self.force,
        }
    }
}

impl FromProto<Replicated> for DeleteTaskSet {
    type Proto = log::DeleteTaskSet;

    fn from_proto(proto: log::DeleteTaskSet) -> Result<Self, DecodeError> {
        Ok(Self {
            key: id::service_key(&proto.cluster, &proto.name)?,
            id: DeploymentId(proto.id),
            force: proto.force,
        })
    }
}
