use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{DeletePolicy, PutPolicy};

use crate::marker::Replicated;

impl ToProto<Replicated> for PutPolicy {
    type Proto = log::PutPolicy;

    fn to_proto(&self) -> log::PutPolicy {
        log::PutPolicy { name: self.name.to_string(), document: self.document.clone() }
    }
}

impl FromProto<Replicated> for PutPolicy {
    type Proto = log::PutPolicy;

    fn from_proto(proto: log::PutPolicy) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")?, document: proto.document })
    }
}

impl ToProto<Replicated> for DeletePolicy {
    type Proto = log::DeletePolicy;

    fn to_proto(&self) -> log::DeletePolicy {
        log::DeletePolicy { name: self.name.to_string() }
    }
}

impl FromProto<Replicated> for DeletePolicy {
    type Proto = log::DeletePolicy;

    fn from_proto(proto: log::DeletePolicy) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")? })
    }
}
