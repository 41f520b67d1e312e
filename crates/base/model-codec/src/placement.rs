//! Encoding of placement constraints and strategies.
//!
//! Decoding does not use the model's `parse`, which validates user input and may become stricter. Everything
//! ever written to the log must remain decodable.

use barque_model::placement::{BinpackField, SpreadField};
use barque_model::{PlacementConstraint, PlacementStrategy};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;

impl ToProto for PlacementConstraint {
    type Proto = wire::PlacementConstraint;

    fn to_proto(&self) -> wire::PlacementConstraint {
        match self {
            Self::DistinctInstance => {
                wire::PlacementConstraint { r#type: "distinctInstance".to_owned(), expression: String::new() }
            }
            Self::MemberOf(expression) => {
                wire::PlacementConstraint { r#type: "memberOf".to_owned(), expression: expression.clone() }
            }
        }
    }
}

impl FromProto for PlacementConstraint {
    type Proto = wire::PlacementConstraint;

    fn from_proto(proto: wire::PlacementConstraint) -> Result<Self, DecodeError> {
        let field = "placement_constraint";
        match proto.r#type.as_str() {
            "memberOf" => Ok(Self::MemberOf(proto.expression)),
            "distinctInstance" if proto.expression.is_empty() => Ok(Self::DistinctInstance),
            "distinctInstance" => Err(DecodeError::corrupt(field, "distinctInstance takes no expression")),
            _ => Err(DecodeError::UnknownValue { field, value: proto.r#type }),
        }
    }
}

impl ToProto for PlacementStrategy {
    type Proto = wire::PlacementStrategy;

    fn to_proto(&self) -> wire::PlacementStrategy {
        let (kind, field) = match self {
            Self::Random => ("random", String::new()),
            Self::Binpack(BinpackField::Cpu) => ("binpack", "CPU".to_owned()),
            Self::Binpack(BinpackField::Memory) => ("binpack", "MEMORY".to_owned()),
            Self::Binpack(BinpackField::Gpu) => ("binpack", "GPU".to_owned()),
            Self::Spread(SpreadField::Instance) => ("spread", "instanceId".to_owned()),
            Self::Spread(SpreadField::Attribute(name)) => ("spread", format!("attribute:{name}")),
        };
        wire::PlacementStrategy { r#type: kind.to_owned(), field }
    }
}

impl FromProto for PlacementStrategy {
    type Proto = wire::PlacementStrategy;

    fn from_proto(proto: wire::PlacementStrategy) -> Result<Self, DecodeError> {
        let unknown = |word: String| DecodeError::UnknownValue { field: "placement_strategy", value: word };
        let field = proto.field.as_str();
        match proto.r#type.as_str() {
            "random" if field.is_empty() => Ok(Self::Random),
            "binpack" if field.eq_ignore_ascii_case("cpu") => Ok(Self::Binpack(BinpackField::Cpu)),
            "binpack" if field.eq_ignore_ascii_case("memory") => Ok(Self::Binpack(BinpackField::Memory)),
            "binpack" if field.eq_ignore_ascii_case("gpu") => Ok(Self::Binpack(BinpackField::Gpu)),
            "spread" if matches!(field, "instanceId" | "host") => Ok(Self::Spread(SpreadField::Instance)),
            "spread" => match field.strip_prefix("attribute:") {
                Some(name) => Ok(Self::Spread(SpreadField::Attribute(name.to_owned()))),
                None => Err(unknown(format!("spread {field}"))),
            },
            kind => Err(unknown(format!("{kind} {field}"))),
        }
    }
}
