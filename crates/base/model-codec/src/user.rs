use barque_model::{AccessKey, Policy, Revocation, Timestamp, User};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;
use crate::id::{id, ids};

impl ToProto for User {
    type Proto = wire::User;

    fn to_proto(&self) -> wire::User {
        wire::User {
            name: self.name.to_string(),
            id: self.id.clone(),
            created_at_ms: self.created_at.0,
            tags: self.tags.to_proto(),
            policies: self.policies.iter().map(ToString::to_string).collect(),
            is_limited: self.is_limited,
            access_keys: self.access_keys.to_proto(),
        }
    }
}

impl FromProto for User {
    type Proto = wire::User;

    fn from_proto(proto: wire::User) -> Result<Self, DecodeError> {
        Ok(Self {
            name: id(&proto.name, "name")?,
            id: proto.id,
            created_at: Timestamp(proto.created_at_ms),
            tags: Vec::from_proto(proto.tags)?,
            policies: ids(&proto.policies, "policies")?.into_iter().collect(),
            is_limited: proto.is_limited,
            access_keys: Vec::from_proto(proto.access_keys)?,
        })
    }
}

impl ToProto for AccessKey {
    type Proto = wire::AccessKey;

    fn to_proto(&self) -> wire::AccessKey {
        wire::AccessKey {
            id: self.id.clone(),
            sealed_secret: self.sealed_secret.clone().into(),
            is_active: self.is_active,
            created_at_ms: self.created_at.0,
        }
    }
}

impl FromProto for AccessKey {
    type Proto = wire::AccessKey;

    fn from_proto(proto: wire::AccessKey) -> Result<Self, DecodeError> {
        let wire::AccessKey { id, sealed_secret, is_active, created_at_ms } = proto;
        Ok(Self { id, sealed_secret: sealed_secret.into(), is_active, created_at: Timestamp(created_at_ms) })
    }
}

impl ToProto for Policy {
    type Proto = wire::Policy;

    fn to_proto(&self) -> wire::Policy {
        wire::Policy {
            name: self.name.to_string(),
            document: self.document.clone(),
            created_at_ms: self.created_at.0,
            updated_at_ms: self.updated_at.0,
        }
    }
}

impl FromProto for Policy {
    type Proto = wire::Policy;

    fn from_proto(proto: wire::Policy) -> Result<Self, DecodeError> {
        Ok(Self {
            name: id(&proto.name, "name")?,
            document: proto.document,
            created_at: Timestamp(proto.created_at_ms),
            updated_at: Timestamp(proto.updated_at_ms),
        })
    }
}

impl ToProto for Revocation {
    type Proto = wire::Revocation;

    fn to_proto(&self) -> wire::Revocation {
        wire::Revocation { identity: self.identity.clone(), revoked_at_ms: self.revoked_at.0 }
    }
}

impl FromProto for Revocation {
    type Proto = wire::Revocation;

    fn from_proto(proto: wire::Revocation) -> Result<Self, DecodeError> {
        Ok(Self { identity: proto.identity, revoked_at: Timestamp(proto.revoked_at_ms) })
    }
}
