//! What apply saw of an entry: enough to tell of it later, and quick to take while others wait for the state.

use barque_model::{ContainerInstance, Timestamp};
use barque_state::{Event, State, Subject};
use std::sync::Arc;

/// An entry that changed something.
#[derive(Debug)]
pub(crate) struct SeenEntry {
    pub(super) index: u64,
    pub(super) at: Timestamp,
    pub(super) principal: String,
    pub(super) events: Arc<[Event]>,
    /// What each event is about.
    pub(super) subjects: Vec<Seen>,
}

/// What an event is about, as the entry left it.
#[derive(Debug)]
pub(super) struct Seen {
    pub(super) subject: Subject,
    /// Where it is, if it is a task.
    pub(super) instance: Option<Arc<ContainerInstance>>,
}

impl SeenEntry {
    /// Looks at the state that the entry left.
    pub(crate) fn of(index: u64, principal: String, events: Arc<[Event]>, state: &State) -> Self {
        let see = |event: &Event| {
            let subject = Subject::of(event, state);
            let instance =
                if let Subject::Task(task) = &subject { state.instance_of(task).cloned() } else { None };
            Seen { subject, instance }
        };
        Self { index, at: state.now(), principal, subjects: events.iter().map(see).collect(), events }
    }
}
