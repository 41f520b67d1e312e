//! The context in which a command is applied, and helpers that all command handlers share.

use crate::event::{Event, TaskRef};
use crate::rejection::Rejection;
use crate::state::State;
use crate::table::service_key;
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::ClusterName;
use barque_model::{Cluster, Task, Timestamp, limits};

/// The context for applying one entry.
pub(super) struct Change<'a> {
    pub(super) state: &'a mut State,
    /// Index of the entry.
    pub(super) index: u64,
    pub(super) events: Vec<Event>,
    /// Tasks removed from the state.
    pub(super) purged: Vec<Arc<Task>>,
}

impl Change<'_> {
    pub(super) fn now(&self) -> Timestamp {
        self.state.now
    }

    pub(super) fn emit(&mut self, event: Event) {
        self.events.push(event);
    }
}

/// Returns the cluster if it is active.
pub(super) fn active_cluster<'a>(
    state: &'a State,
    name: &ClusterName,
) -> Result<&'a Arc<Cluster>, Rejection> {
    let cluster = state.clusters.get(name).ok_or_else(|| Rejection::ClusterNotFound(name.clone()))?;
    if cluster.active { Ok(cluster) } else { Err(Rejection::ClusterInactive(name.clone())) }
}

pub(super) fn task_ref(task: &Task) -> TaskRef {
    TaskRef {
        task: task.id,
        cluster: task.cluster.clone(),
        instance: task.instance,
        service: service_key(task),
    }
}

/// Truncates `text` to at most [`limits::REASON_LENGTH_MAX`] bytes, at a character boundary.
pub(super) fn truncate_reason(text: &str) -> String {
    let end = text.floor_char_boundary(limits::REASON_LENGTH_MAX);
    text.get(..end).unwrap_or_default().to_owned()
}
