//! Formats the names, ARN scopes and timestamps that the agent exposes.

use crate::engine::container_id;
use barque_model::{Scope, TaskDefinitionId, TaskId};

pub(crate) fn scope(identity: &crate::checkpoint::Identity) -> Scope {
    Scope { region: identity.region.clone(), account: identity.account.clone() }
}

/// Returns a container's name on its host.
pub(crate) fn docker_name(task: TaskId, definition: &TaskDefinitionId, container: &str) -> String {
    container_id(task, container).docker_name(&definition.family.to_string(), definition.revision)
}

/// Formats a timestamp as RFC 3339.
pub(crate) fn format_rfc3339(at: barque_model::Timestamp) -> Option<String> {
    let at = jiff::Timestamp::from_millisecond(i64::try_from(at.0).ok()?).ok()?;
    Some(at.to_string())
}
