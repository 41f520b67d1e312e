use barque_model::AlarmState;
use barque_model_codec::convert::{parse_optional_enum, time_from_proto, time_to_proto};
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::SetAlarmState;

use crate::marker::Replicated;

impl ToProto<Replicated> for SetAlarmState {
    type Proto = log::SetAlarmState;

    fn to_proto(&self) -> log::SetAlarmState {
        log::SetAlarmState {
            name: self.name.clone(),
            state: self.state.map(|state| state.as_str().to_owned()).unwrap_or_default(),
            reason: self.reason.clone(),
            since_ms: time_to_proto(self.since),
        }
    }
}

impl FromProto<Replicated> for SetAlarmState {
    type Proto = log::SetAlarmState;

    fn from_proto(proto: log::SetAlarmState) -> Result<Self, DecodeError> {
        Ok(Self {
            name: proto.name,
            state: parse_optional_enum(&proto.state, "state", AlarmState::parse)?,
            reason: proto.reason,
            since: time_from_proto(proto.since_ms),
        })
    }
}
