use barque_model::{PastEvent, Timestamp};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;
use crate::id::{optional, optional_text};

impl ToProto for PastEvent {
    type Proto = wire::PastEvent;

    fn to_proto(&self) -> wire::PastEvent {
        wire::PastEvent {
            index: self.index,
            ordinal: self.ordinal,
            at_ms: self.at.0,
            principal: self.principal.clone(),
            cluster: optional_text(self.cluster.as_ref()),
            kind: self.kind.clone(),
            concerns: self.concerns.clone(),
            message: self.message.clone(),
        }
    }
}

impl FromProto for PastEvent {
    type Proto = wire::PastEvent;

    fn from_proto(proto: wire::PastEvent) -> Result<Self, DecodeError> {
        let wire::PastEvent { index, ordinal, at_ms, principal, cluster, kind, concerns, message } = proto;
        let cluster = optional(&cluster, "cluster")?;
        Ok(Self { index, ordinal, at: Timestamp(at_ms), principal, cluster, kind, concerns, message })
    }
}
