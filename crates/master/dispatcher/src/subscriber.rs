//! The interface of components that derive updates for agents from state events.

use barque_state::{Event, State};
use std::collections::BTreeSet;

/// Who tells agents of something in the state, and knows what he has told.
pub(crate) trait Teller: Send + Sync + 'static {
    /// What there is to tell of.
    type Subject: Ord + Send;

    /// Everything that there is, and everything that was told of: some of that may be gone.
    fn all(&self, state: &State) -> BTreeSet<Self::Subject>;

    /// What may be otherwise after an event. `state` is at least as new.
    fn concerned(&self, state: &State, event: &Event) -> Vec<Self::Subject>;

    /// Compares these with what was told, and tells what is new.
    fn tell(&self, state: &State, subjects: impl IntoIterator<Item = Self::Subject>);
}
