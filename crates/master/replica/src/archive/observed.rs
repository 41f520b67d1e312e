//! What apply captures about an entry so that its events can be formatted later. Capturing is cheap, because
//! it happens while the state is locked.

use barque_model::{ContainerInstance, Timestamp};
use barque_state::{Event, State, Subject};
use std::sync::Arc;

/// An applied entry that produced events.
#[derive(Debug)]
pub(crate) struct ObservedEntry {
    pub(super) index: u64,
    pub(super) at: Timestamp,
    pub(super) principal: String,
    pub(super) events: Arc<[Event]>,
    /// The subject of each event.
    pub(super) subjects: Vec<ObservedSubject>,
}

/// The subject of an event, as of the end of its entry.
#[derive(Debug)]
pub(super) struct ObservedSubject {
    pub(super) subject: Subject,
    /// The container instance, if the subject is a task.
    pub(super) instance: Option<Arc<ContainerInstance>>,
}

impl ObservedEntry {
    /// Captures the subjects of `events` from the state after the entry.
    pub(crate) fn capture(index: u64, principal: String, events: Arc<[Event]>, state: &State) -> Self {
        let observe = |event: &Event| {
            let subject = Subject::of(event, state);
            let instance =
                if let Subject::Task(task) = &subject { state.instance_of(task).cloned() } else { None };
            ObservedSubject { subject, instance }
        };
        Self { index, at: state.now(), principal, subjects: events.iter().map(observe).collect(), events }
    }
}
