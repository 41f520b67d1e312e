//! Responses to requests that have already been applied.

use crate::entry::Output;
use crate::rejection::Rejection;
use crate::request::RequestOutcome;
use crate::state::State;
use alloc::string::ToString;

/// Converts an outcome to its stored form, which refers to resources by ID.
pub(super) fn record(outcome: &Result<Output, Rejection>) -> RequestOutcome {
    match outcome {
        Ok(Output::Done) => RequestOutcome::Done,
        Ok(Output::Cluster(cluster)) => RequestOutcome::Cluster(cluster.name.clone()),
        Ok(Output::TaskDefinition(definition)) => RequestOutcome::TaskDefinition(definition.id.clone()),
        Ok(Output::Instance(instance)) => RequestOutcome::Instance(instance.id),
        Ok(Output::Service(service)) => RequestOutcome::Service(service.key.clone()),
        Ok(Output::Tasks { accepted, rejected }) => RequestOutcome::Tasks {
            accepted: accepted.iter().map(|task| task.id).collect(),
            rejected: rejected.clone(),
        },
        Err(rejection) => RequestOutcome::Rejected(rejection.clone()),
    }
}

/// Rebuilds a stored outcome from the current state. A resource that has since been removed is reported as
/// not found; purged tasks are omitted.
pub(super) fn replay(state: &State, outcome: &RequestOutcome) -> Result<Output, Rejection> {
    match outcome {
        RequestOutcome::Done => Ok(Output::Done),
        RequestOutcome::Cluster(name) => match state.cluster(name) {
            Some(cluster) => Ok(Output::Cluster(cluster.clone())),
            None => Err(Rejection::ClusterNotFound(name.clone())),
        },
        RequestOutcome::TaskDefinition(id) => match state.task_definition(id) {
            Some(definition) => Ok(Output::TaskDefinition(definition.clone())),
            None => Err(Rejection::TaskDefinitionNotFound(id.to_string())),
        },
        RequestOutcome::Instance(id) => {
            match state.instance(*id).or_else(|| state.deregistered_instance(*id)) {
                Some(instance) => Ok(Output::Instance(instance.clone())),
                None => Err(Rejection::InstanceNotFound(*id)),
            }
        }
        RequestOutcome::Service(key) => match state.service(key) {
            Some(service) => Ok(Output::Service(service.clone())),
            None => Err(Rejection::ServiceNotFound(key.clone())),
        },
        RequestOutcome::Tasks { accepted, rejected } => Ok(Output::Tasks {
            accepted: accepted.iter().filter_map(|id| state.task(*id).cloned()).collect(),
            rejected: rejected.clone(),
        }),
        RequestOutcome::Rejected(rejection) => Err(rejection.clone()),
    }
}
