use barque_model::{Attribute, InstanceId};
use barque_proto::log::v1 as log;
use barque_state::command::{DeleteAttributes, PutAttributes};

use crate::convert::{FromProto, ToProto, required};
use crate::error::DecodeError;
use crate::id::id;

impl ToProto for PutAttributes {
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

impl FromProto for PutAttributes {
    type Proto = log::PutAttributes;

    fn from_proto(proto: log::PutAttributes) -> Result<Self, DecodeError> {
        let attribute = |of: log::InstanceAttribute| {
            Ok((id(&of.instance, "instance")?, required(of.attribute, "attribute")?))
        };
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            attributes: proto.attributes.into_iter().map(attribute).collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl ToProto for DeleteAttributes {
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

impl FromProto for DeleteAttributes {
    type Proto = log::DeleteAttributes;

    fn from_proto(proto: log::DeleteAttributes) -> Result<Self, DecodeError> {
        let attribute = |of: log::InstanceAttributeName| Ok((id(&of.instance, "instance")?, of.name));
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            attributes: proto.attributes.into_iter().map(attribute).collect::<Result<_, DecodeError>>()?,
        })
    }
}
