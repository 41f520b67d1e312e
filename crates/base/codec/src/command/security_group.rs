use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{ChangeSecurityGroupRules, CreateSecurityGroup, DeleteSecurityGroup};

use crate::marker::Replicated;

impl ToProto<Replicated> for CreateSecurityGroup {
    type Proto = log::CreateSecurityGroup;

    fn to_proto(&self) -> log::CreateSecurityGroup {
        log::CreateSecurityGroup { name: self.name.clone(), description: self.description.clone() }
    }
}

impl FromProto<Replicated> for CreateSecurityGroup {
    type Proto = log::CreateSecurityGroup;

    fn from_proto(proto: log::CreateSecurityGroup) -> Result<Self, DecodeError> {
        Ok(Self { name: proto.name, description: proto.description })
    }
}

impl ToProto<Replicated> for ChangeSecurityGroupRules {
    type Proto = log::ChangeSecurityGroupRules;

    fn to_proto(&self) -> log::ChangeSecurityGroupRules {
        log::ChangeSecurityGroupRules {
            group: self.group.to_string(),
            allowed: self.allowed.to_proto(),
            revoked: self.revoked.to_proto(),
        }
    }
}

impl FromProto<Replicated> for ChangeSecurityGroupRules {
    type Proto = log::ChangeSecurityGroupRules;

    fn from_proto(proto: log::ChangeSecurityGroupRules) -> Result<Self, DecodeError> {
        Ok(Self {
            group: id(&proto.group, "group")?,
            allowed: FromProto::from_proto(proto.allowed)?,
            revoked: FromProto::from_proto(proto.revoked)?,
        })
    }
}

impl ToProto<Replicated> for DeleteSecurityGroup {
    type Proto = log::DeleteSecurityGroup;

    fn to_proto(&self) -> log::DeleteSecurityGroup {
        log::DeleteSecurityGroup { group: self.group.to_string() }
    }
}

impl FromProto<Replicated> for DeleteSecurityGroup {
    type Proto = log::DeleteSecurityGroup;

    fn from_proto(proto: log::DeleteSecurityGroup) -> Result<Self, DecodeError> {
        Ok(Self { group: id(&proto.group, "group")? })
    }
}
