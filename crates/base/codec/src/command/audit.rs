use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::RecordCalls;

use crate::marker::Replicated;

impl ToProto<Replicated> for RecordCalls {
    type Proto = log::RecordCalls;

    fn to_proto(&self) -> log::RecordCalls {
        log::RecordCalls { records: self.records.to_proto() }
    }
}

impl FromProto<Replicated> for RecordCalls {
    type Proto = log::RecordCalls;

    fn from_proto(proto: log::RecordCalls) -> Result<Self, DecodeError> {
        Ok(Self { records: Vec::from_proto(proto.records)? })
    }
}
