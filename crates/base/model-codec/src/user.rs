use barque_model::{Policy, Revocation, Timestamp};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;

impl ToProto for Policy {
    type Proto = wire::Policy;

    fn to_proto(&self) -> wire::Policy {
        wire::Policy {
            name: self.name.to_string(),
            document: self.document.clone(),
            created_at_ms: self.created_at.0,
            updated_at_ms: self.updated_at.0,
            version: self.version,
        }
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
