use barque_model::{Attribute, InstanceId};
use barque_model_codec::convert::required;
use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{DeleteAttributes, PutAttributes};

use crate::marker::Replicated;

impl ToProto<Replicated> for PutAttributes {
    type Proto = log::PutAttributes;

    fn to_proto(&self) -> log::PutAttributes {
        let attribute = |(instance, attribute): &(InstanceId, Attribute)| log::InstanceAttribute {
            instance: instance.to_string(),
            attribute: Some(attribute.to_proto()),
        };
        log::PutAttributes {
            cluster: self.cluster.to_string(),
            attributes: self.attributes.iter().map(attribute).collect(),
        }
    }
}

impl FromProto<Replicated> for PutAttributes {
    type Proto = log::PutAttributes;

    fn from_proto(proto: log::PutAttributes) -> Result<Self, DecodeError> {
        let attribute = |entry: log::InstanceAttribute| {
            Ok((id(&entry.instance, "instance")?, required(entry.attribute, "attribute")?))
        };
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            attributes: proto.attributes.into_iter().map(attribute).collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl ToProto<Replicated> for DeleteAttributes {
    type Proto = log::DeleteAttributes;

    fn to_proto(&self) -> log::DeleteAttributes {
        let attribute = |(instance, name): &(InstanceId, String)| log::InstanceAttributeName {
            instance: instance.to_string(),
            name: name.clone(),
        };
        log::DeleteAttributes {
            cluster: self.cluster.to_string(),
            attributes: self.attributes.iter().map(attribute).collect(),
        }
    }
}

impl FromProto<Replicated> for DeleteAttributes {
    type Proto = log::DeleteAttributes;

    fn from_proto(proto: log::DeleteAttributes) -> Result<Self, DecodeError> {
        let attribute =
            |entry: log::InstanceAttributeName| Ok((id(&entry.instance, "instance")?, entry.name));
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            attributes: proto.attributes.into_iter().map(attribute).collect::<Result<_, DecodeError>>()?,
        })
    }
}
