//! The [`Publisher`] trait, which turns state events into updates for agents.

use barque_state::{Event, State};
use std::collections::BTreeSet;

/// Publishes one aspect of the state to agents and tracks what it has published.
pub(crate) trait Publisher: Send + Sync + 'static {
    /// The unit that is compared and published.
    type Subject: Ord + Send;

    /// Returns all subjects that exist or were published, including ones that have since been removed.
    fn all_subjects(&self, state: &State) -> BTreeSet<Self::Subject>;

    /// Returns the subjects that an event may have changed. `state` is at least as new as the event.
    fn affected_subjects(&self, state: &State, event: &Event) -> Vec<Self::Subject>;

    /// Compares `subjects` with what was last published, and publishes the differences.
    fn publish(&self, state: &State, subjects: impl IntoIterator<Item = Self::Subject>);
}
