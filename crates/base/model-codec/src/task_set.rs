use barque_model::{LaunchType, Share, TaskSet, Verbatim};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum};
use crate::error::DecodeError;

impl ToProto for TaskSet {
    type Proto = wire::TaskSet;

    fn to_proto(&self) -> wire::TaskSet {
        let Self {
            external_id,
            scale,
            launch_type,
            capacity_provider_strategy,
            network,
            tags,
            verbatim,
            routing,
        } = self;
        wire::TaskSet {
            external_id: external_id.clone(),
            scale_thousandths: scale.thousandths(),
            launch_type: launch_type.as_str().to_owned(),
            capacity_provider_strategy: capacity_provider_strategy.to_proto(),
            tags: tags.to_proto(),
            network_configuration: network.to_proto(),
            verbatim: verbatim.0.clone(),
            routing: routing.to_proto(),
        }
    }
}

impl FromProto for TaskSet {
    type Proto = wire::TaskSet;

    fn from_proto(proto: wire::TaskSet) -> Result<Self, DecodeError> {
        Ok(Self {
            external_id: proto.external_id,
            scale: share(proto.scale_thousandths, "scale_thousandths")?,
            launch_type: parse_enum(&proto.launch_type, "launch_type", LaunchType::parse)?,
            capacity_provider_strategy: Vec::from_proto(proto.capacity_provider_strategy)?,
            network: Option::from_proto(proto.network_configuration)?,
            tags: Vec::from_proto(proto.tags)?,
            verbatim: Verbatim(proto.verbatim),
            routing: FromProto::from_proto(proto.routing)?,
        })
    }
}

/// Decodes a fraction given in thousandths.
pub fn share(thousandths: u32, field: &'static str) -> Result<Share, DecodeError> {
    Share::from_thousandths(thousandths).map_err(|invalid| DecodeError::corrupt(field, invalid))
}
