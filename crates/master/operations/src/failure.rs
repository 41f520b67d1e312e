//! Converts placement failures to entries of ECS's `failures[]`.

use crate::{ErrorKind, Failure, OperationError};
use barque_model::Scope;
use barque_model::container_definition::ResourceType;
use barque_model::id::{ClusterName, InstanceId};
use barque_placement::{FilterFailure, PlacementFailure};
use barque_state::{CapacityRejection, NetworkRejection, Rejection};

/// Maximum failures per response. The full list can reach a megabyte in a large cluster; `PlanTasks` returns
/// it.
const FAILURES_MAX: usize = 100;

/// Returns one failure per instance, as ECS does. Above the limit, keeps the instances that came closest to
/// fitting. If new machines cannot run the task either, that failure comes first and has no ARN.
pub(crate) fn from_placement_failure(
    scope: &Scope,
    cluster: &ClusterName,
    failure: &PlacementFailure,
) -> Vec<Failure> {
    if failure.is_on_pool {
        let reason = failure.closest().map_or("RESOURCE:FARGATE", |(_, cause)| cause.reason());
        return vec![Failure { arn: String::new(), reason: reason.into(), detail: failure.explain() }];
    }

    let mut evaluations: Vec<&(InstanceId, FilterFailure)> = failure.reasons.iter().collect();
    if evaluations.len() > FAILURES_MAX {
        evaluations.sort_by(|(_, a), (_, b)| b.cmp(a));
        evaluations.truncate(FAILURES_MAX);
        evaluations.sort_by_key(|(id, _)| *id);
    }
    let new_machine = failure.new_machine.iter().map(|cause| Failure {
        arn: String::new(),
        reason: cause.reason().into(),
        detail: failure.to_string(),
    });
    let instances = evaluations
        .into_iter()
        .map(|(instance, evaluation)| from_evaluation(scope, cluster, *instance, evaluation));
    new_machine.chain(instances).take(FAILURES_MAX).collect()
}

pub(crate) fn from_evaluation(
    scope: &Scope,
    cluster: &ClusterName,
    instance: InstanceId,
    evaluation: &FilterFailure,
) -> Failure {
    let reason = evaluation.reason().into();
    let detail = evaluation.to_string();
    Failure { arn: scope.instance(cluster, instance), reason, detail }
}

pub(crate) fn from_rejection(
    scope: &Scope,
    cluster: &ClusterName,
    instance: InstanceId,
    rejection: &Rejection,
) -> Failure {
    let reason = match rejection {
        Rejection::InstanceNotFound(_) => "MISSING",
        Rejection::InstanceNotActive(_) => "INACTIVE",
        Rejection::InstanceDisconnected(_) => "AGENT",
        Rejection::InsufficientResources { free, required, .. } if free.cpu_units < required.cpu_units => {
            "RESOURCE:CPU"
        }
        Rejection::InsufficientResources { .. } => "RESOURCE:MEMORY",
        Rejection::PortInUse { .. } => "RESOURCE:PORTS",
        Rejection::Capacity(CapacityRejection::InsufficientDevices(_, ResourceType::Gpu)) => "RESOURCE:GPU",
        Rejection::Capacity(CapacityRejection::InsufficientDevices(_, ResourceType::NeuronDevice)) => {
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
        | Rejection::VersionConflict(_)
        | Rejection::Network(NetworkRejection::InUse | NetworkRejection::Change(_))
        | Rejection::Store(_)
        | Rejection::Capacity(_) => "REFUSED",
    };
    Failure { arn: scope.instance(cluster, instance), reason: reason.into(), detail: rejection.to_string() }
}

/// Returns the failure for the remaining tasks of a call that failed after starting some.
pub(crate) fn from_error(error: &OperationError) -> Failure {
    let reason = if error.kind == ErrorKind::Timeout { "UNKNOWN" } else { "UNAVAILABLE" };
    Failure { arn: String::new(), reason: reason.into(), detail: error.message.clone() }
}
