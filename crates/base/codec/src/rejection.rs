mod capacity;
mod network;
mod store;

use barque_model::Invalid;
use barque_model::id::ServiceKey;
use barque_model_codec::DecodeError;
use barque_model_codec::FromProto;
use barque_model_codec::ToProto;
use barque_model_codec::convert::required;
use barque_model_codec::id::{self, id};
use barque_proto::snapshot::v1 as wire;
use barque_state::Rejection;

use crate::marker::Replicated;

impl ToProto<Replicated> for Rejection {
    type Proto = wire::Rejection;

    fn to_proto(&self) -> wire::Rejection {
        use wire::rejection::Reason;
        let reason = match self {
            Self::Invalid(Invalid::Parameter(message)) => Reason::InvalidParameter(message.clone()),
            Self::Invalid(Invalid::Client(message)) => Reason::InvalidClient(message.clone()),
            Self::ClusterNotFound(name) => Reason::ClusterNotFound(name.to_string()),
            Self::ClusterInactive(name) => Reason::ClusterInactive(name.to_string()),
            Self::ClusterContainsInstances(name) => Reason::ClusterContainsInstances(name.to_string()),
            Self::ClusterContainsServices(name) => Reason::ClusterContainsServices(name.to_string()),
            Self::ClusterContainsTasks(name) => Reason::ClusterContainsTasks(name.to_string()),
            Self::TaskDefinitionNotFound(name) => Reason::TaskDefinitionNotFound(name.clone()),
            Self::TaskDefinitionInactive(id) => Reason::TaskDefinitionInactive(id.to_proto()),
            Self::InstanceNotFound(id) => Reason::InstanceNotFound(id.to_string()),
            Self::InstanceInOtherCluster(id, cluster) => {
                let instance = id.to_string();
                let cluster = cluster.to_string();
                Reason::InstanceInOtherCluster(wire::InstanceInOtherCluster { instance, cluster })
            }
            Self::InstanceNotActive(id) => Reason::InstanceNotActive(id.to_string()),
            Self::InstanceDisconnected(id) => Reason::InstanceDisconnected(id.to_string()),
            Self::InstanceHasTasks(id) => Reason::InstanceHasTasks(id.to_string()),
            Self::InsufficientResources { instance, free, required: requested } => {
                Reason::InsufficientResources(wire::InsufficientResources {
                    instance: instance.to_string(),
                    free: Some(free.to_proto()),
                    required: Some(requested.to_proto()),
                })
            }
            Self::PortInUse { instance, port } => Reason::PortInUse(wire::PortInUse {
                instance: instance.to_string(),
                port: Some(port.to_proto()),
            }),
            Self::AttributeMissing { instance, attribute } => {
                Reason::AttributeMissing(wire::AttributeMissing {
                    instance: instance.to_string(),
                    attribute: Some(attribute.to_proto()),
                })
            }
            Self::NotDistinct(id) => Reason::NotDistinct(id.to_string()),
            Self::TaskExists(id) => Reason::TaskExists(id.to_string()),
            Self::TaskNotFound(id) => Reason::TaskNotFound(id.to_string()),
            Self::ServiceNotFound(key) => Reason::ServiceNotFound(key.to_proto()),
            Self::ServiceNotActive(key) => Reason::ServiceNotActive(key.to_proto()),
            Self::ServiceExists(key) => Reason::ServiceExists(key.to_proto()),
            Self::ServiceScaledAboveZero(key) => Reason::ServiceScaledAboveZero(key.to_proto()),
            Self::DeploymentNotFound(key, id) => Reason::DeploymentNotFound(deployment(key, id.0)),
            Self::DeploymentHasTasks(key, id) => Reason::DeploymentHasTasks(deployment(key, id.0)),
            Self::ServiceHasTasks(key) => Reason::ServiceHasTasks(key.to_proto()),
            Self::ServiceChanged(key) => Reason::ServiceChanged(key.to_proto()),
            Self::TooManyTaskSets(key) => Reason::TooManyTaskSets(key.to_proto()),
            Self::TokenConflict(tasks) => {
                Reason::TokenConflict(wire::TokenConflict { tasks: id::to_strings(tasks) })
            }
            Self::VersionConflict(current) => Reason::VersionConflict(*current),
            Self::FeatureLevelTooLow(level) => Reason::FeatureLevelTooLow(*level),
            Self::Capacity(rejection) => Reason::Capacity(rejection.to_proto()),
            Self::Network(rejection) => Reason::Network(rejection.to_proto()),
            Self::Store(rejection) => Reason::Store(rejection.to_proto()),
        };
        wire::Rejection { reason: Some(reason) }
    }
}

impl FromProto<Replicated> for Rejection {
    type Proto = wire::Rejection;

    fn from_proto(proto: wire::Rejection) -> Result<Self, DecodeError> {
        use wire::rejection::Reason;
        Ok(match proto.reason.ok_or(DecodeError::UnknownVariant { field: "reason" })? {
            Reason::InvalidParameter(message) => Self::Invalid(Invalid::Parameter(message)),
            Reason::InvalidClient(message) => Self::Invalid(Invalid::Client(message)),
            Reason::ClusterNotFound(name) => Self::ClusterNotFound(id(&name, "cluster")?),
            Reason::ClusterInactive(name) => Self::ClusterInactive(id(&name, "cluster")?),
            Reason::ClusterContainsInstances(name) => Self::ClusterContainsInstances(id(&name, "cluster")?),
            Reason::ClusterContainsServices(name) => Self::ClusterContainsServices(id(&name, "cluster")?),
            Reason::ClusterContainsTasks(name) => Self::ClusterContainsTasks(id(&name, "cluster")?),
            Reason::TaskDefinitionNotFound(name) => Self::TaskDefinitionNotFound(name),
            Reason::TaskDefinitionInactive(proto) => {
                Self::TaskDefinitionInactive(FromProto::from_proto(proto)?)
            }
            Reason::InstanceNotFound(text) => Self::InstanceNotFound(id(&text, "instance")?),
            Reason::InstanceInOtherCluster(wire::InstanceInOtherCluster { instance, cluster }) => {
                Self::InstanceInOtherCluster(id(&instance, "instance")?, id(&cluster, "cluster")?)
            }
            Reason::InstanceNotActive(text) => Self::InstanceNotActive(id(&text, "instance")?),
            Reason::InstanceDisconnected(text) => Self::InstanceDisconnected(id(&text, "instance")?),
            Reason::InstanceHasTasks(text) => Self::InstanceHasTasks(id(&text, "instance")?),
            Reason::InsufficientResources(wire::InsufficientResources {
                instance,
                free,
                required: requested,
            }) => Self::InsufficientResources {
                instance: id(&instance, "instance")?,
                free: required(free, "free")?,
                required: required(requested, "required")?,
            },
            Reason::PortInUse(wire::PortInUse { instance, port }) => {
                Self::PortInUse { instance: id(&instance, "instance")?, port: required(port, "port")? }
            }
            Reason::AttributeMissing(wire::AttributeMissing { instance, attribute }) => {
                Self::AttributeMissing {
                    instance: id(&instance, "instance")?,
                    attribute: required(attribute, "attribute")?,
                }
            }
            Reason::NotDistinct(text) => Self::NotDistinct(id(&text, "instance")?),
            Reason::TaskExists(text) => Self::TaskExists(id(&text, "task")?),
            Reason::TaskNotFound(text) => Self::TaskNotFound(id(&text, "task")?),
            Reason::ServiceNotFound(key) => Self::ServiceNotFound(FromProto::from_proto(key)?),
            Reason::ServiceNotActive(key) => Self::ServiceNotActive(FromProto::from_proto(key)?),
            Reason::ServiceExists(key) => Self::ServiceExists(FromProto::from_proto(key)?),
            Reason::ServiceScaledAboveZero(key) => Self::ServiceScaledAboveZero(FromProto::from_proto(key)?),
            Reason::DeploymentNotFound(wire::DeploymentKey { service, deployment }) => {
                Self::DeploymentNotFound(
                    required(service, "service")?,
                    barque_model::DeploymentId(deployment),
                )
            }
            Reason::DeploymentHasTasks(wire::DeploymentKey { service, deployment }) => {
                Self::DeploymentHasTasks(
                    required(service, "service")?,
                    barque_model::DeploymentId(deployment),
                )
            }
            Reason::ServiceHasTasks(key) => Self::ServiceHasTasks(FromProto::from_proto(key)?),
            Reason::ServiceChanged(key) => Self::ServiceChanged(FromProto::from_proto(key)?),
            Reason::TooManyTaskSets(key) => Self::TooManyTaskSets(FromProto::from_proto(key)?),
            Reason::TokenConflict(wire::TokenConflict { tasks }) => {
                Self::TokenConflict(id::tasks(&tasks, "tasks")?)
            }
            Reason::VersionConflict(current) => Self::VersionConflict(current),
            Reason::FeatureLevelTooLow(level) => Self::FeatureLevelTooLow(level),
            Reason::Capacity(rejection) => Self::Capacity(FromProto::from_proto(rejection)?),
            Reason::Network(rejection) => Self::Network(FromProto::from_proto(rejection)?),
            Reason::Store(rejection) => Self::Store(FromProto::from_proto(rejection)?),
        })
    }
}

fn deployment(key: &ServiceKey, number: u64) -> wire::DeploymentKey {
    wire::DeploymentKey { service: Some(key.to_proto()), deployment: number }
}
