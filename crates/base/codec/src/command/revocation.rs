use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::RevokeIdentity;

use crate::marker::Replicated;

impl ToProto<Replicated> for RevokeIdentity {
    type Proto = log::RevokeIdentity;

    fn to_proto(&self) -> log::RevokeIdentity {
        log::RevokeIdentity { identity: self.identity.clone() }
    }
}

impl FromProto<Replicated> for RevokeIdentity {
    type Proto = log::RevokeIdentity;

    fn from_proto(proto: log::RevokeIdentity) -> Result<Self, DecodeError> {
        Ok(Self { identity: proto.identity })
    }
}
