use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::ChangeTags;

use crate::marker::Replicated;

impl ToProto<Replicated> for ChangeTags {
    type Proto = log::ChangeTags;

    fn to_proto(&self) -> log::ChangeTags {
        log::ChangeTags {
            resource: self.resource.to_string(),
            set: self.set.to_proto(),
            removed: self.removed.clone(),
        }
    }
}

impl FromProto<Replicated> for ChangeTags {
    type Proto = log::ChangeTags;

    fn from_proto(proto: log::ChangeTags) -> Result<Self, DecodeError> {
        let log::ChangeTags { resource, set, removed } = proto;
        Ok(Self { resource: id(&resource, "resource")?, set: Vec::from_proto(set)?, removed })
    }
}
