//! Wakes each control loop only for the events that concern it.
//!
//! A master has dozens of loops. Evaluating their filters on the apply thread costs far less than waking
//! another thread and polling every loop for each batch of entries.

use crate::history::History;
use crate::replica::Replica;
use barque_state::{Event, State};
use tokio::sync::watch;

/// Every subscriber is woken after this many entries, so that its cursor into the history does not expire.
const SILENT_ENTRIES_MAX: u64 = 4096;

type Filter = Box<dyn Fn(&State, &Event) -> bool + Send>;

/// The subscribers of one replica.
#[derive(Default)]
pub(crate) struct Subscriptions {
    subscribers: Vec<(Filter, watch::Sender<u64>)>,
    /// The index up to which changes have been evaluated.
    after: u64,
}

impl std::fmt::Debug for Subscriptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Subscriptions").field("count", &self.subscribers.len()).finish_non_exhaustive()
    }
}

impl Subscriptions {
    fn add(&mut self, filter: Filter) -> watch::Receiver<u64> {
        self.subscribers.retain(|(_, sender)| !sender.is_closed());
        let (sender, receiver) = watch::channel(self.after);
        self.subscribers.push((filter, sender));
        receiver
    }

    /// Wakes the subscribers that the changes up to `index` concern, or all of them if the history lacks some
    /// of those changes.
    pub(crate) fn notify(&mut self, index: u64, state: &State, history: &History) {
        let after = std::mem::replace(&mut self.after, index);
        let is_due = after / SILENT_ENTRIES_MAX != index / SILENT_ENTRIES_MAX;
        let changes = history.since(after).ok().filter(|_| !is_due);
        for (filter, sender) in self.subscribers.iter().filter(|(_, sender)| !sender.is_closed()) {
            let is_concerned = changes.clone().is_none_or(|changes| {
                changes.flat_map(|change| change.events.iter()).any(|event| filter(state, event))
            });
            if is_concerned {
                sender.send_replace(index);
            }
        }
    }
}

impl Replica {
    /// Like [`Replica::applied`], but skips most batches of entries in which `filter` accepts no event. The
    /// value is therefore not the last applied index. Subscribe before reading the state, so that no change is
    /// missed.
    ///
    /// `filter` gets the state at the end of the batch. It runs on the apply thread, so it must be fast and must
    /// not call this replica.
    #[must_use]
    pub fn subscribe(
        &self,
        filter: impl Fn(&State, &Event) -> bool + Send + 'static,
    ) -> watch::Receiver<u64> {
        self.shared.subscriptions.lock().add(Box::new(filter))
    }

    /// Subscribes to the rows of the resource store whose kinds start with one of `prefixes`.
    #[must_use]
    pub fn subscribe_rows(&self, prefixes: &'static [&'static str]) -> watch::Receiver<u64> {
        self.subscribe(move |_, event| {
            matches!(event, Event::ResourceChanged(key) if prefixes.iter().any(|it| key.kind.starts_with(it)))
        })
    }

    /// Waits until the resource store has a row of one of `kinds`. A control loop that starts with this call has no
    /// timer and is not woken while its service is unused.
    pub async fn wait_for_rows(&self, kinds: &'static [&'static str]) {
        let has_rows = || self.with_state(|state| kinds.iter().any(|kind| state.store().count(kind) > 0));
        if has_rows() {
            return;
        }
        let mut changes = self.subscribe_rows(kinds);
        while !has_rows() {
            // The sender is a part of `self`.
            let _ = changes.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Change;

    /// A history and one subscriber to `NetworkChanged`.
    struct Fixture(History, Subscriptions, watch::Receiver<u64>);

    impl Fixture {
        fn new() -> Self {
            let mut subscriptions = Subscriptions::default();
            let receiver = subscriptions.add(Box::new(|_, event| *event == Event::NetworkChanged));
            Self(History::default(), subscriptions, receiver)
        }

        fn push(&mut self, index: u64, event: Event) -> &mut Self {
            self.0.push(Change { index, events: [event].into() });
            self
        }

        /// Ends a batch and returns whether it woke the subscriber.
        fn wakes_at(&mut self, index: u64) -> bool {
            self.1.notify(index, &State::default(), &self.0);
            self.2.borrow_and_update().has_changed()
        }
    }

    const OTHER: Event = Event::FeatureLevelRaised(1);

    #[test]
    fn wakes_only_for_batches_with_a_matching_event() {
        let mut fixture = Fixture::new();
        assert!(!fixture.push(1, OTHER).wakes_at(1));
        assert!(fixture.push(2, Event::NetworkChanged).push(3, OTHER).wakes_at(3));
        assert!(!fixture.push(4, OTHER).wakes_at(4));
        assert!(!fixture.wakes_at(5));
    }

    #[test]
    fn wakes_after_a_snapshot_and_before_cursors_expire() {
        let mut fixture = Fixture::new();
        fixture.0.reset(100);
        assert!(fixture.wakes_at(100));
        assert!(!fixture.wakes_at(SILENT_ENTRIES_MAX - 1));
        assert!(fixture.wakes_at(SILENT_ENTRIES_MAX + 1));
    }

    #[test]
    fn removes_dropped_subscribers() {
        let mut fixture = Fixture::new();
        for _ in 0..3 {
            drop(fixture.1.add(Box::new(|_, _| true)));
        }
        assert_eq!(fixture.1.subscribers.len(), 2);
    }
}
