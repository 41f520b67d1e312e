//! Resolves caller input (names, IDs, ARNs and unique ID prefixes) to resources.
//!
//! The functions return the error of ECS for input that is malformed or ambiguous, or that names no resource.

use crate::error::{ErrorKind, OperationError};
use barque_model::id::{ClusterName, InstanceId, ServiceKey, TaskId};
use barque_model::{Cluster, ContainerInstance, Scope, SecurityGroupId, Service, Task, TaskDefinition};
use barque_state::store::Key;
use barque_state::{Rejection, State};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Resolves an active cluster.
pub fn cluster<'s>(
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

/// Resolves a task definition revision. Defaults to the latest ACTIVE revision.
pub fn task_definition<'s>(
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

/// Resolves a task by ID, ARN or unique ID prefix.
pub fn task<'s>(
    state: &'s State,
    scope: &Scope,
    cluster: &ClusterName,
    text: &str,
) -> Result<&'s Arc<Task>, OperationError> {
    let not_found = || OperationError::from(Rejection::TaskNotFound(TaskId(0)));
    if let Ok(id) = scope.parse_task(cluster, text) {
        return state.task(id).filter(|task| task.cluster == *cluster).ok_or_else(not_found);
    }
    let ids = id_prefix_range(text);
    let before = ids.as_ref().and_then(|ids| ids.start().checked_sub(1)).map(TaskId);
    let mut matching = state
        .tasks_of_after(cluster, before)
        .take_while(|task| ids.as_ref().is_some_and(|ids| ids.contains(&task.id.0)));
    at_most_one(matching.next(), matching.next(), text, "task")?.ok_or_else(|| {
        // No ID has this prefix, so the parse error is more useful than "not found".
        scope.parse_task(cluster, text).err().map_or_else(not_found, OperationError::from)
    })
}

/// Resolves an instance by ID, ARN, host name or unique ID prefix.
pub fn instance<'s>(
    state: &'s State,
    scope: &Scope,
    cluster: &ClusterName,
    text: &str,
) -> Result<&'s Arc<ContainerInstance>, OperationError> {
    let not_found = || OperationError::from(Rejection::InstanceNotFound(InstanceId(0)));
    if let Ok(id) = scope.parse_instance(cluster, text) {
        return state.instance(id).filter(|instance| instance.cluster == *cluster).ok_or_else(not_found);
    }
    let ids = id_prefix_range(text);
    let mut matching = state.instances_of(cluster).filter(|instance| {
        instance.name == text || ids.as_ref().is_some_and(|ids| ids.contains(&instance.id.0))
    });
    at_most_one(matching.next(), matching.next(), text, "container instance")?.ok_or_else(not_found)
}

/// Resolves a service, including INACTIVE ones.
pub fn service<'s>(
    state: &'s State,
    scope: &Scope,
    cluster: &ClusterName,
    text: &str,
) -> Result<&'s Arc<Service>, OperationError> {
    let key = ServiceKey { cluster: cluster.clone(), name: scope.parse_service(cluster, text)? };
    state.service(&key).ok_or_else(|| Rejection::ServiceNotFound(key).into())
}

/// Returns the range of task IDs that an ID, ARN or ID prefix can match.
pub fn task_ids(scope: &Scope, cluster: &ClusterName, text: &str) -> Option<RangeInclusive<u128>> {
    scope.parse_task(cluster, text).map_or_else(|_| id_prefix_range(text), |id| Some(id.0..=id.0))
}

/// Returns the range of IDs with this hex prefix. Requires at least four digits, to avoid accidental matches.
pub fn id_prefix_range(text: &str) -> Option<RangeInclusive<u128>> {
    let well_formed = text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
    if !(4..=32).contains(&text.len()) || !well_formed {
        return None;
    }
    let first = u128::from_str_radix(&format!("{text:0<32}"), 16).ok()?;
    let last = u128::from_str_radix(&format!("{text:f<32}"), 16).ok()?;
    Some(first..=last)
}

fn at_most_one<T>(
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

/// Returns the error for an ID prefix that matches several resources.
pub fn ambiguous(text: &str, noun: &str) -> OperationError {
    let message = format!("'{text}' matches more than one {noun}. Specify more characters of the ID.");
    OperationError::new(ErrorKind::InvalidParameter, message)
}

/// Parses a security group ID, or derives the ID from a name in the default VPC or from `VPC_ID/NAME`.
///
/// # Errors
///
/// Returns `InvalidParameterException` for a malformed ID.
pub fn security_group_id(text: &str) -> Result<SecurityGroupId, OperationError> {
    if text.starts_with("sg-") { Ok(text.parse()?) } else { Ok(SecurityGroupId::of(text)) }
}

/// The kind of the rows that hold the tags of EC2 resources. The ID of a row is that of its resource.
const TAG_SET_KIND: &str = "ec2:tag-set";

/// Returns the key of the row that holds the tags of an EC2 resource.
pub fn tag_set_key(resource: &str) -> Key {
    Key::new(TAG_SET_KIND, resource)
}
