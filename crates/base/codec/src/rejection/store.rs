use barque_model_codec::convert::required;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::snapshot::v1 as wire;
use barque_proto::snapshot::v1::store_rejection::Reason;
use barque_state::store::{Key, StoreRejection};

use crate::marker::Replicated;

impl ToProto<Replicated> for StoreRejection {
    type Proto = wire::StoreRejection;

    fn to_proto(&self) -> wire::StoreRejection {
        let reason = match self {
            Self::Conflict => Reason::Conflict(wire::NoDetails {}),
            Self::Duplicate { index, existing } => Reason::Duplicate(wire::DuplicateValue {
                index: index.clone(),
                existing: Some(existing.to_proto()),
            }),
            Self::MissingReference(key) => Reason::MissingReference(key.to_proto()),
            Self::InUse { key, referrer } => Reason::InUse(wire::RowInUse {
                key: Some(key.to_proto()),
                referrer: Some(referrer.to_proto()),
            }),
            Self::QuotaExceeded { kind, quota } => {
                Reason::QuotaExceeded(wire::QuotaExceeded { kind: kind.clone(), quota: *quota })
            }
            Self::Full => Reason::Full(wire::NoDetails {}),
            Self::Invalid(message) => Reason::Invalid(message.clone()),
        };
        wire::StoreRejection { reason: Some(reason) }
    }
}

impl FromProto<Replicated> for StoreRejection {
    type Proto = wire::StoreRejection;

    fn from_proto(proto: wire::StoreRejection) -> Result<Self, DecodeError> {
        Ok(match proto.reason.ok_or(DecodeError::UnknownVariant { field: "reason" })? {
            Reason::Conflict(wire::NoDetails {}) => Self::Conflict,
            Reason::Duplicate(wire::DuplicateValue { index, existing }) => {
                Self::Duplicate { index, existing: required(existing, "existing")? }
            }
            Reason::MissingReference(key) => Self::MissingReference(Key::from_proto(key)?),
            Reason::InUse(wire::RowInUse { key, referrer }) => {
                Self::InUse { key: required(key, "key")?, referrer: required(referrer, "referrer")? }
            }
            Reason::QuotaExceeded(wire::QuotaExceeded { kind, quota }) => Self::QuotaExceeded { kind, quota },
            Reason::Full(wire::NoDetails {}) => Self::Full,
            Reason::Invalid(message) => Self::Invalid(message),
        })
    }
}
