use barque_model_codec::id::{id, ids, to_strings};
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{
    ChangeUserPolicies, CreateAccessKey, CreateUser, DeleteAccessKey, DeleteUser, SetAccessKeyStatus,
};

use crate::marker::Replicated;

impl ToProto<Replicated> for CreateUser {
    type Proto = log::CreateUser;

    fn to_proto(&self) -> log::CreateUser {
        log::CreateUser { name: self.name.to_string(), id: self.id.clone(), tags: self.tags.to_proto() }
    }
}

impl FromProto<Replicated> for CreateUser {
    type Proto = log::CreateUser;

    fn from_proto(proto: log::CreateUser) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")?, id: proto.id, tags: Vec::from_proto(proto.tags)? })
    }
}

impl ToProto<Replicated> for DeleteUser {
    type Proto = log::DeleteUser;

    fn to_proto(&self) -> log::DeleteUser {
        log::DeleteUser { name: self.name.to_string() }
    }
}

impl FromProto<Replicated> for DeleteUser {
    type Proto = log::DeleteUser;

    fn from_proto(proto: log::DeleteUser) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")? })
    }
}

impl ToProto<Replicated> for ChangeUserPolicies {
    type Proto = log::ChangeUserPolicies;

    fn to_proto(&self) -> log::ChangeUserPolicies {
        log::ChangeUserPolicies {
            user: self.user.to_string(),
            attached: to_strings(&self.attached),
            detached: to_strings(&self.detached),
        }
    }
}

impl FromProto<Replicated> for ChangeUserPolicies {
    type Proto = log::ChangeUserPolicies;

    fn from_proto(proto: log::ChangeUserPolicies) -> Result<Self, DecodeError> {
        Ok(Self {
            user: id(&proto.user, "user")?,
            attached: ids(&proto.attached, "attached")?,
            detached: ids(&proto.detached, "detached")?,
        })
    }
}

impl ToProto<Replicated> for CreateAccessKey {
    type Proto = log::CreateAccessKey;

    fn to_proto(&self) -> log::CreateAccessKey {
        let sealed_secret = self.sealed_secret.clone().into();
        log::CreateAccessKey { user: self.user.to_string(), id: self.id.clone(), sealed_secret }
    }
}

impl FromProto<Replicated> for CreateAccessKey {
    type Proto = log::CreateAccessKey;

    fn from_proto(proto: log::CreateAccessKey) -> Result<Self, DecodeError> {
        let sealed_secret = proto.sealed_secret.into();
        Ok(Self { user: id(&proto.user, "user")?, id: proto.id, sealed_secret })
    }
}

impl ToProto<Replicated> for SetAccessKeyStatus {
    type Proto = log::SetAccessKeyStatus;

    fn to_proto(&self) -> log::SetAccessKeyStatus {
        log::SetAccessKeyStatus { id: self.id.clone(), is_active: self.is_active }
    }
}

impl FromProto<Replicated> for SetAccessKeyStatus {
    type Proto = log::SetAccessKeyStatus;

    fn from_proto(proto: log::SetAccessKeyStatus) -> Result<Self, DecodeError> {
        Ok(Self { id: proto.id, is_active: proto.is_active })
    }
}

impl ToProto<Replicated> for DeleteAccessKey {
    type Proto = log::DeleteAccessKey;

    fn to_proto(&self) -> log::DeleteAccessKey {
        log::DeleteAccessKey { id: self.id.clone() }
    }
}

impl FromProto<Replicated> for DeleteAccessKey {
    type Proto = log::DeleteAccessKey;

    fn from_proto(proto: log::DeleteAccessKey) -> Result<Self, DecodeError> {
        Ok(Self { id: proto.id })
    }
}
