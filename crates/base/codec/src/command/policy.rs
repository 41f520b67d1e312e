use barque_proto::log::v1 as log;
use barque_state::command::{DeletePolicy, PutPolicy};

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;
use crate::id::id;

impl ToProto for PutPolicy {
    type Proto = log::PutPolicy;

    fn to_proto(&self) -> log::PutPolicy {
        log::PutPolicy { name: self.name.to_string(), document: self.document.clone() }
    }
}

impl FromProto for PutPolicy {
    type Proto = log::PutPolicy;

    fn from_proto(proto: log::PutPolicy) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")?, document: proto.document })
    }
}

impl ToProto for DeletePolicy {
    type Proto = log::DeletePolicy;

    fn to_proto(&self) -> log::DeletePolicy {
        log::DeletePolicy { name: self.name.to_string() }
    }
}

impl FromProto for DeletePolicy {
    type Proto = log::DeletePolicy;

    fn from_proto(proto: log::DeletePolicy) -> Result<Self, DecodeError> {
        Ok(Self { name: id(&proto.name, "name")? })
    }
}
