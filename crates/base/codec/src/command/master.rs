use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::RecordMasterEvent;

use crate::marker::Replicated;

impl ToProto<Replicated> for RecordMasterEvent {
    type Proto = log::RecordMasterEvent;

    fn to_proto(&self) -> log::RecordMasterEvent {
        log::RecordMasterEvent { master: self.master.clone(), message: self.message.clone() }
    }
}

impl FromProto<Replicated> for RecordMasterEvent {
    type Proto = log::RecordMasterEvent;

    fn from_proto(proto: log::RecordMasterEvent) -> Result<Self, DecodeError> {
        Ok(Self { master: proto.master, message: proto.message })
    }
}
