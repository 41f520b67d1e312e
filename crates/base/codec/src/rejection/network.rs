use barque_model::vpc::{NetworkError, NetworkErrorCode};
use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::snapshot::v1 as wire;
use barque_proto::snapshot::v1::network_rejection::Reason;
use barque_state::NetworkRejection;

use crate::marker::Replicated;

impl ToProto<Replicated> for NetworkRejection {
    type Proto = wire::NetworkRejection;

    fn to_proto(&self) -> wire::NetworkRejection {
        let reason = match self {
            Self::NoInterface(id) => Reason::NoInterface(id.to_string()),
            Self::OutsideSubnets(id) => Reason::OutsideSubnets(id.to_string()),
            Self::NoAddress(id) => Reason::NoAddress(id.to_string()),
            Self::InUse => Reason::InUse(wire::NetworkInUse {}),
            Self::Change(NetworkError { code, message }) => {
                Reason::Change(wire::NetworkError { code: code.to_string(), message: message.clone() })
            }
        };
        wire::NetworkRejection { reason: Some(reason) }
    }
}

impl FromProto<Replicated> for NetworkRejection {
    type Proto = wire::NetworkRejection;

    fn from_proto(proto: wire::NetworkRejection) -> Result<Self, DecodeError> {
        Ok(match proto.reason.ok_or(DecodeError::UnknownVariant { field: "reason" })? {
            Reason::NoInterface(text) => Self::NoInterface(id(&text, "instance")?),
            Reason::OutsideSubnets(text) => Self::OutsideSubnets(id(&text, "instance")?),
            Reason::NoAddress(text) => Self::NoAddress(id(&text, "subnet")?),
            Reason::InUse(wire::NetworkInUse {}) => Self::InUse,
            Reason::Change(wire::NetworkError { code, message }) => {
                let code =
                    NetworkErrorCode::parse(&code).ok_or(DecodeError::UnknownVariant { field: "code" })?;
                Self::Change(code.error(message))
            }
        })
    }
}
