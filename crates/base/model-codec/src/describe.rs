//! Encoding of tags and attributes.

use barque_model::{Attribute, Tag};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;

impl ToProto for Tag {
    type Proto = wire::Tag;

    fn to_proto(&self) -> wire::Tag {
        let Self { key, value } = self.clone();
        wire::Tag { key, value }
    }
}

impl FromProto for Tag {
    type Proto = wire::Tag;

    fn from_proto(proto: wire::Tag) -> Result<Self, DecodeError> {
        Ok(Self { key: proto.key, value: proto.value })
    }
}

impl ToProto for Attribute {
    type Proto = wire::Attribute;

    fn to_proto(&self) -> wire::Attribute {
        let Self { name, value } = self.clone();
        wire::Attribute { name, value }
    }
}

impl FromProto for Attribute {
    type Proto = wire::Attribute;

    fn from_proto(proto: wire::Attribute) -> Result<Self, DecodeError> {
        Ok(Self { name: proto.name, value: proto.value })
    }
}
