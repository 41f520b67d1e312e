use barque_model::container_definition::ResourceType;
use barque_model_codec::convert::parse_enum;
use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::snapshot::v1 as wire;
use barque_proto::snapshot::v1::capacity_rejection::Reason;
use barque_state::CapacityRejection;

use crate::marker::Replicated;

impl ToProto<Replicated> for CapacityRejection {
    type Proto = wire::CapacityRejection;

    fn to_proto(&self) -> wire::CapacityRejection {
        let reason = match self {
            Self::TaskNotWaiting(id) => Reason::TaskNotWaiting(id.to_string()),
            Self::TooManyAttributes(id) => Reason::TooManyAttributes(id.to_string()),
            Self::ProviderNotFound(name) => Reason::ProviderNotFound(name.to_string()),
            Self::ProviderExists(name) => Reason::ProviderExists(name.to_string()),
            Self::GroupInUse(name) => Reason::GroupInUse(name.to_string()),
            Self::ProviderInUse(name) => Reason::ProviderInUse(name.to_string()),
            Self::ProviderAssociated(provider, cluster) => {
                let provider = provider.to_string();
                let cluster = cluster.to_string();
                Reason::ProviderAssociated(wire::ProviderAssociation { provider, cluster })
            }
            Self::InsufficientDevices(instance, kind) => {
                Reason::InsufficientDevices(wire::InsufficientDevices {
                    instance: instance.to_string(),
                    kind: kind.as_str().to_owned(),
                })
            }
            Self::InstanceNotIdle(id) => Reason::InstanceNotIdle(id.to_string()),
        };
        wire::CapacityRejection { reason: Some(reason) }
    }
}

impl FromProto<Replicated> for CapacityRejection {
    type Proto = wire::CapacityRejection;

    fn from_proto(proto: wire::CapacityRejection) -> Result<Self, DecodeError> {
        Ok(match proto.reason.ok_or(DecodeError::UnknownVariant { field: "reason" })? {
            Reason::TaskNotWaiting(text) => Self::TaskNotWaiting(id(&text, "task")?),
            Reason::TooManyAttributes(text) => Self::TooManyAttributes(id(&text, "instance")?),
            Reason::ProviderNotFound(name) => Self::ProviderNotFound(id(&name, "provider")?),
            Reason::ProviderExists(name) => Self::ProviderExists(id(&name, "provider")?),
            Reason::GroupInUse(name) => Self::GroupInUse(id(&name, "provider")?),
            Reason::ProviderInUse(name) => Self::ProviderInUse(id(&name, "provider")?),
            Reason::ProviderAssociated(wire::ProviderAssociation { provider, cluster }) => {
                Self::ProviderAssociated(id(&provider, "provider")?, id(&cluster, "cluster")?)
            }
            Reason::InsufficientDevices(wire::InsufficientDevices { instance, kind }) => {
                Self::InsufficientDevices(
                    id(&instance, "instance")?,
                    parse_enum(&kind, "kind", ResourceType::parse)?,
                )
            }
            Reason::InstanceNotIdle(text) => Self::InstanceNotIdle(id(&text, "instance")?),
        })
    }
}
