//! Answers to requests that were applied before.

use crate::entry::Output;
use crate::rejection::Rejection;
use crate::request::RequestOutcome;
use crate::state::State;
use alloc::string::ToString;

/// The outcome by ids, to be remembered.
pub(super) fn record(outcome: &Result<Output, Rejection>) -> RequestOutcome {
    match outcome {
        Ok(Output::Done) => RequestOutcome::Done,
        Ok(Output::Cluster(cluster)) => RequestOutcome::Cluster(cluster.name.clone()),
        Ok(Output::TaskDefinition(definition)) => RequestOutcome::TaskDefinition(definition.id.clone()),
        Ok(Output::Instance(instance)) => RequestOutcome::Instance(instance.id),
        Ok(Output::Service(service)) => RequestOutcome::Service(service.key.clone()),
        Ok(Output::Tasks { accepted, refused }) => RequestOutcome::Tasks {
            accepted: accepted.iter().map(|task| task.id).collect(),
            refused: refused.clone(),
        },
        Err(rejection) => RequestOutcome::Rejected(rejection.clone()),
    }
}

/// The answer again, with everything as it is now. What has left the state meanwhile is answered as not found; tasks
/// that were forgotten meanwhile are left out.
pub(super) fn recall(state: &State, outcome: &RequestOutcome) -> Result<Output, Rejection> {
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
        RequestOutcome::Instance(id) => match state.instance(*id).or_else(|| state.former_instance(*id)) {
            Some(instance) => Ok(Output::Instance(instance.clone())),
            None => Err(Rejection::InstanceNotFound(*id)),
        },
        RequestOutcome::Service(key) => match state.service(key) {
            Some(service) => Ok(Output::Service(service.clone())),
            None => Err(Rejection::ServiceNotFound(key.clone())),
        },
        RequestOutcome::Tasks { accepted, refused } => Ok(Output::Tasks {
            accepted: accepted.iter().filter_map(|id| state.task(*id).cloned()).collect(),
            refused: refused.clone(),
        }),
        RequestOutcome::Rejected(rejection) => Err(rejection.clone()),
    }
}
