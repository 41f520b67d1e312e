use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::snapshot::v1 as wire;
use barque_proto::snapshot::v1::access_rejection::Reason;
use barque_state::AccessRejection;

use crate::marker::Replicated;

impl ToProto<Replicated> for AccessRejection {
    type Proto = wire::AccessRejection;

    fn to_proto(&self) -> wire::AccessRejection {
        let reason = match self {
            Self::UserNotFound(name) => Reason::UserNotFound(name.to_string()),
            Self::UserExists(name) => Reason::UserExists(name.to_string()),
            Self::TooManyKeys(name) => Reason::TooManyKeys(name.to_string()),
            Self::TooManyPolicies(name) => Reason::TooManyPolicies(name.to_string()),
            Self::KeyNotFound(id) => Reason::KeyNotFound(id.clone()),
            Self::PolicyNotFound(name) => Reason::PolicyNotFound(name.to_string()),
            Self::PolicyInUse(policy, user) => {
                Reason::PolicyInUse(wire::PolicyInUse { policy: policy.to_string(), user: user.to_string() })
            }
        };
        wire::AccessRejection { reason: Some(reason) }
    }
}

impl FromProto<Replicated> for AccessRejection {
    type Proto = wire::AccessRejection;

    fn from_proto(proto: wire::AccessRejection) -> Result<Self, DecodeError> {
        Ok(match proto.reason.ok_or(DecodeError::UnknownVariant { field: "reason" })? {
            Reason::UserNotFound(name) => Self::UserNotFound(id(&name, "user")?),
            Reason::UserExists(name) => Self::UserExists(id(&name, "user")?),
            Reason::TooManyKeys(name) => Self::TooManyKeys(id(&name, "user")?),
            Reason::TooManyPolicies(name) => Self::TooManyPolicies(id(&name, "user")?),
            Reason::KeyNotFound(id) => Self::KeyNotFound(id),
            Reason::PolicyNotFound(name) => Self::PolicyNotFound(id(&name, "policy")?),
            Reason::PolicyInUse(wire::PolicyInUse { policy, user }) => {
                Self::PolicyInUse(id(&policy, "policy")?, id(&user, "user")?)
            }
        })
    }
}
