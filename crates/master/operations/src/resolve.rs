//! From what callers write to what is meant: names, ids, ARNs, unique beginnings of ids.

use crate::error::{ErrorKind, OperationError};
use barque_model::id::{ClusterName, InstanceId, ServiceKey, TaskId};
use barque_model::{Cluster, ContainerInstance, Scope, Service, Task, TaskDefinition};
use barque_state::{Rejection, State};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// An active cluster.
pub(crate) fn cluster<'s>(
    state: &'s State,
    scope: &Scope,
    text: Option<&str>,
) -> Result<&'s Arc<Cluster>, OperationError> {
    let name = scope.parse_cluster(text.filter(|text| !text.is_empty()))?;
    match state.cluster(&name) {
        Some(cluster) if cluster.active => Ok(cluster),
        _ => Err(Rejection::ClusterNotFound(name).into()),
    }
}

/// A revision: the latest ACTIVE one where none is named.
pub(crate) fn task_definition<'s>(
    state: &'s State,
    scope: &Scope,
    text: &str,
) -> Result<&'s Arc<TaskDefinition>, OperationError> {
    let (family, revision) = scope.parse_task_definition(text)?;
    let found = match revision {
        None => state.latest_task_definition(&family),
        Some(revision) => state.task_definition(&barque_model::TaskDefinitionId { family, revision }),
    };
    found.ok_or_else(|| Rejection::TaskDefinitionNotFound(text.to_owned()).into())
}

/// A task by id, ARN or a unique beginning of its id.
pub(crate) fn task<'s>(
    state: &'s State,
    scope: &Scope,
    cluster: &ClusterName,
    text: &str,
) -> Result<&'s Arc<Task>, OperationError> {
    let not_found = || OperationError::from(Rejection::TaskNotFound(TaskId(0)));
    if let Ok(id) = scope.parse_task(cluster, text) {
        return state.task(id).filter(|task| task.cluster == *cluster).ok_or_else(not_found);
    }
    let ids = beginning(text);
    let before = ids.as_ref().and_then(|ids| ids.start().checked_sub(1)).map(TaskId);
    let mut matching = state
        .tasks_of_after(cluster, before)
        .take_while(|task| ids.as_ref().is_some_and(|ids| ids.contains(&task.id.0)));
    one_of(matching.next(), matching.next(), text, "task")?.ok_or_else(|| {
        // What was written is no beginning of anything: say what is wrong with it rather than that nothing was found.
        scope.parse_task(cluster, text).err().map_or_else(not_found, OperationError::from)
    })
}

/// An instance by id, ARN, the name of its machine or a unique beginning of its id.
pub(crate) fn instance<'s>(
    state: &'s State,
    scope: &Scope,
    cluster: &ClusterName,
    text: &str,
) -> Result<&'s Arc<ContainerInstance>, OperationError> {
    let not_found = || OperationError::from(Rejection::InstanceNotFound(InstanceId(0)));
    if let Ok(id) = scope.parse_instance(cluster, text) {
        return state.instance(id).filter(|instance| instance.cluster == *cluster).ok_or_else(not_found);
    }
    let ids = beginning(text);
    let mut matching = state.instances_of(cluster).filter(|instance| {
        instance.name == text || ids.as_ref().is_some_and(|ids| ids.contains(&instance.id.0))
    });
    one_of(matching.next(), matching.next(), text, "container instance")?.ok_or_else(not_found)
}

/// A service, INACTIVE ones too.
pub(crate) fn service<'s>(
    state: &'s State,
    scope: &Scope,
    cluster: &ClusterName,
    text: &str,
) -> Result<&'s Arc<Service>, OperationError> {
    let key = ServiceKey { cluster: cluster.clone(), name: scope.parse_service(cluster, text)? };
    state.service(&key).ok_or_else(|| Rejection::ServiceNotFound(key).into())
}

/// The ids of tasks that an id, an ARN or the beginning of an id can mean.
pub(crate) fn task_ids(scope: &Scope, cluster: &ClusterName, text: &str) -> Option<RangeInclusive<u128>> {
    scope.parse_task(cluster, text).map_or_else(|_| beginning(text), |id| Some(id.0..=id.0))
}

/// The ids that begin with these digits. Four at least: fewer would match by chance.
pub(crate) fn beginning(text: &str) -> Option<RangeInclusive<u128>> {
    let well_formed = text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
    if !(4..=32).contains(&text.len()) || !well_formed {
        return None;
    }
    let first = u128::from_str_radix(&format!("{text:0<32}"), 16).ok()?;
    let last = u128::from_str_radix(&format!("{text:f<32}"), 16).ok()?;
    Some(first..=last)
}

fn one_of<T>(
    first: Option<T>,
    second: Option<T>,
    text: &str,
    noun: &str,
) -> Result<Option<T>, OperationError> {
    if second.is_some() {
        return Err(ambiguous(text, noun));
    }
    Ok(first)
}

/// A beginning that does not name one thing.
pub(crate) fn ambiguous(text: &str, noun: &str) -> OperationError {
    let message = format!("'{text}' is the beginning of more than one {noun}: write more of the id.");
    OperationError::new(ErrorKind::InvalidParameter, message)
}
