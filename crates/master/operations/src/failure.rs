//! Why tasks were not started, in the words of ECS's `failures[]`.

use crate::{ErrorKind, Failure, OperationError};
use barque_model::Scope;
use barque_model::container_definition::ResourceType;
use barque_model::id::{ClusterName, InstanceId};
use barque_placement::{Refusal, Verdict};
use barque_state::{CapacityRejection, NetworkRejection, Rejection};

/// Most failures in one answer. In a large cluster all would be a megabyte, and `PlanTasks` tells them.
const FAILURES_MAX: usize = 100;

/// One failure per instance, as ECS answers; of many those that came closest.
pub(crate) fn failures_of(scope: &Scope, cluster: &ClusterName, refusal: &Refusal) -> Vec<Failure> {
    let mut verdicts: Vec<&(InstanceId, Verdict)> = refusal.verdicts.iter().collect();
    if verdicts.len() > FAILURES_MAX {
        verdicts.sort_by(|(_, one), (_, other)| other.cmp(one));
        verdicts.truncate(FAILURES_MAX);
        verdicts.sort_by_key(|(id, _)| *id);
    }
    verdicts.into_iter().map(|(instance, verdict)| of_verdict(scope, cluster, *instance, verdict)).collect()
}

pub(crate) fn of_verdict(
    scope: &Scope,
    cluster: &ClusterName,
    instance: InstanceId,
    verdict: &Verdict,
) -> Failure {
    let (reason, detail) = (verdict.reason().into(), verdict.to_string());
    Failure { arn: scope.instance(cluster, instance), reason, detail }
}

pub(crate) fn failure_of(
    scope: &Scope,
    cluster: &ClusterName,
    instance: InstanceId,
    rejection: &Rejection,
) -> Failure {
    let reason = match rejection {
        Rejection::InstanceNotFound(_) => "MISSING",
        Rejection::InstanceNotActive(_) => "INACTIVE",
        Rejection::InstanceDisconnected(_) => "AGENT",
        Rejection::NoRoom { free, wanted, .. } if free.cpu_units < wanted.cpu_units => "RESOURCE:CPU",
        Rejection::NoRoom { .. } => "RESOURCE:MEMORY",
        Rejection::PortTaken { .. } => "RESOURCE:PORTS",
        Rejection::Capacity(CapacityRejection::NoDevice(_, ResourceType::Gpu)) => "RESOURCE:GPU",
        Rejection::Capacity(CapacityRejection::NoDevice(_, ResourceType::NeuronDevice)) => {
            "RESOURCE:NEURON_DEVICE"
        }
        Rejection::Network(NetworkRejection::NoInterface(_) | NetworkRejection::NoAddress(_)) => {
            "RESOURCE:ENI"
        }
        Rejection::Network(NetworkRejection::OutsideSubnets(_)) => "LOCATION",
        Rejection::AttributeMissing { .. } => "ATTRIBUTE",
        Rejection::NotDistinct(_) => "DistinctInstance placement constraint unsatisfied.",
        Rejection::Invalid(_)
        | Rejection::ClusterNotFound(_)
        | Rejection::ClusterInactive(_)
        | Rejection::ClusterContainsInstances(_)
        | Rejection::ClusterContainsServices(_)
        | Rejection::ClusterContainsTasks(_)
        | Rejection::TaskDefinitionNotFound(_)
        | Rejection::TaskDefinitionInactive(_)
        | Rejection::InstanceInOtherCluster(..)
        | Rejection::InstanceHasTasks(_)
        | Rejection::TaskExists(_)
        | Rejection::TaskNotFound(_)
        | Rejection::ServiceNotFound(_)
        | Rejection::ServiceNotActive(_)
        | Rejection::ServiceExists(_)
        | Rejection::ServiceScaledAboveZero(_)
        | Rejection::DeploymentNotFound(..)
        | Rejection::DeploymentHasTasks(..)
        | Rejection::ServiceHasTasks(_)
        | Rejection::ServiceChanged(_)
        | Rejection::TooManyTaskSets(_)
        | Rejection::TokenConflict(_)
        | Rejection::FeatureLevelTooLow(_)
        | Rejection::Network(NetworkRejection::InUse)
        | Rejection::Access(_)
        | Rejection::Capacity(_) => "REFUSED",
    };
    Failure { arn: scope.instance(cluster, instance), reason: reason.into(), detail: rejection.to_string() }
}

/// For tasks of a call that had started some before it failed.
pub(crate) fn of_call(error: &OperationError) -> Failure {
    let reason = if error.kind == ErrorKind::Timeout { "UNKNOWN" } else { "UNAVAILABLE" };
    Failure { arn: String::new(), reason: reason.into(), detail: error.message.clone() }
}
