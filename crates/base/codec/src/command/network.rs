use barque_proto::log::v1 as log;
use barque_state::command::SetNetworkRange;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;
use crate::id::id;

impl ToProto for SetNetworkRange {
    type Proto = log::SetNetworkRange;

    fn to_proto(&self) -> log::SetNetworkRange {
        log::SetNetworkRange { range: self.range.to_string() }
    }
}

impl FromProto for SetNetworkRange {
    type Proto = log::SetNetworkRange;

    fn from_proto(proto: log::SetNetworkRange) -> Result<Self, DecodeError> {
        Ok(Self { range: id(&proto.range, "range")? })
    }
}
