use barque_model::Verbatim;
use barque_model_codec::cluster::{insights_from_proto, insights_to_proto};
use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{CreateCluster, DeleteCluster, UpdateCluster};

use crate::marker::Replicated;

impl ToProto<Replicated> for CreateCluster {
    type Proto = log::CreateCluster;

    fn to_proto(&self) -> log::CreateCluster {
        log::CreateCluster { name: self.name.to_string(), tags: self.tags.to_proto() }
    }
}

impl FromProto<Replicated> for CreateCluster {
    type Proto = log::CreateCluster;

    fn from_proto(proto: log::CreateCluster) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "cluster")?, tags: Vec::from_proto(proto.tags)? })
    }
}

impl ToProto<Replicated> for UpdateCluster {
    type Proto = log::UpdateCluster;

    fn to_proto(&self) -> log::UpdateCluster {
        log::UpdateCluster {
            name: self.name.to_string(),
            container_insights: insights_to_proto(self.container_insights),
            execute_command: self.execute_command.to_proto(),
            capacity: self.capacity.to_proto(),
            default_namespace_arn: self.default_namespace_arn.clone(),
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto<Replicated> for UpdateCluster {
    type Proto = log::UpdateCluster;

    fn from_proto(proto: log::UpdateCluster) -> Result<Self, DecodeError> {
        Ok(Self {
            name: id(&proto.name, "cluster")?,
            container_insights: insights_from_proto(&proto.container_insights)?,
            execute_command: Option::from_proto(proto.execute_command)?,
            capacity: Option::from_proto(proto.capacity)?,
            default_namespace_arn: proto.default_namespace_arn,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}

impl ToProto<Replicated> for DeleteCluster {
    type Proto = log::DeleteCluster;

    fn to_proto(&self) -> log::DeleteCluster {
        log::DeleteCluster { name: self.name.to_string() }
    }
}

impl FromProto<Replicated> for DeleteCluster {
    type Proto = log::DeleteCluster;

    fn from_proto(proto: log::DeleteCluster) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "cluster")? })
    }
}
