use barque_proto::log::v1 as log;
use barque_state::command::RecordCalls;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;

impl ToProto for RecordCalls {
    type Proto = log::RecordCalls;

    fn to_proto(&self) -> log::RecordCalls {
        log::RecordCalls { records: self.records.to_proto() }
    }
}

impl FromProto for RecordCalls {
    type Proto = log::RecordCalls;

    fn from_proto(proto: log::RecordCalls) -> Result<Self, DecodeError> {
        Ok(Self { records: Vec::from_proto(proto.records)? })
    }
}
