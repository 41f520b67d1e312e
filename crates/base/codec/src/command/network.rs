use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::SetNetworkRange;

use crate::marker::Replicated;

impl ToProto<Replicated> for SetNetworkRange {
    type Proto = log::SetNetworkRange;

    fn to_proto(&self) -> log::SetNetworkRange {
        log::SetNetworkRange { range: self.range.to_string() }
    }
}

impl FromProto<Replicated> for SetNetworkRange {
    type Proto = log::SetNetworkRange;

    fn from_proto(proto: log::SetNetworkRange) -> Result<Self, DecodeError> {
        Ok(Self { range: id(&proto.range, "range")? })
    }
}
