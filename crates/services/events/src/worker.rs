//! The background loops. The leader's loops keep nothing that matters outside the store, so a new leader simply
//! starts them again. None of them has a timer while it has no work.

mod dispatcher;
mod router;
mod sweeper;
mod timers;

use std::convert::Infallible;
use std::time::Duration;

use barque_operations::{Caller, Consistency, Operations};
use barque_outbox::stored::{Delivery, PendingEvent};
use barque_replica::Replica;
use barque_service_kit::{Resource, Services, StoreError, Transaction, transact};
use barque_state::{Event, State};
use tokio::sync::{Notify, watch};

use crate::report::Reporter;
use crate::stored::{Cursor, Timer};

/// The delay after a pass of a loop has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The longest sleep until a wall-clock time, which bounds the effect of a step of the clock.
const SLEEP_MS_MAX: u64 = 10_000;

pub(crate) async fn run(operations: &Operations, services: &Services) -> Infallible {
    let loops = async {
        let kinds = &[Cursor::KIND, Timer::KIND, PendingEvent::KIND, Delivery::KIND];
        operations.replica().wait_for_rows(kinds).await;
        tokio::select! {
            never = router::trim_feed(operations) => never,
            never = while_leader(operations, services) => never,
        }
    };
    tokio::select! {
        never = Reporter::run(operations) => never,
        never = loops => never,
    }
}

async fn while_leader(operations: &Operations, services: &Services) -> Infallible {
    let mut leadership = operations.replica().consensus().watch_leader();
    loop {
        let is_leader = leadership.borrow_and_update().is_local;
        tokio::select! {
            never = lead(operations, services), if is_leader => return never,
            changed = leadership.changed() => if changed.is_err() {
                return std::future::pending().await;
            },
        }
    }
}

async fn lead(operations: &Operations, services: &Services) -> Infallible {
    // After this barrier, stale reads include everything that the previous leader committed.
    while operations.ready(Consistency::Linearizable).await.is_err() {
        tokio::time::sleep(RETRY_DELAY).await;
    }
    let has_blobs = Notify::new();
    tokio::select! {
        never = router::run(operations) => never,
        never = timers::run(operations) => never,
        never = dispatcher::run(operations, services, &has_blobs) => never,
        never = sweeper::run(operations, &has_blobs) => never,
    }
}

/// Runs a transaction of the loops.
pub(crate) async fn commit<T>(
    operations: &Operations,
    mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    transact(operations, &Caller { principal: "barque:events".to_owned() }, mutation).await
}

/// Sleeps until about `time_ms`, or forever for `None`.
async fn sleep_until(replica: &Replica, time_ms: Option<u64>) {
    let Some(time_ms) = time_ms else { return std::future::pending().await };
    tokio::time::sleep(Duration::from_millis(time_ms.saturating_sub(replica.now().0).min(SLEEP_MS_MAX)))
        .await;
}

/// Follows the changes of this service's rows.
#[derive(Debug)]
pub struct Changes<'a> {
    replica: &'a Replica,
    applied: watch::Receiver<u64>,
    after: u64,
}

impl<'a> Changes<'a> {
    /// Starts after the last applied command.
    #[must_use]
    pub fn new(replica: &'a Replica) -> Self {
        let applied = replica.subscribe_rows(&[Cursor::KIND, Timer::KIND, Delivery::KIND]);
        Self { replica, applied, after: replica.with_state(State::last_applied) }
    }

    /// Returns the IDs of the rows of `kinds` that changed since the last call, or `None` if any may have.
    pub fn take(&mut self, kinds: &[&str]) -> Option<Vec<String>> {
        self.applied.mark_unchanged();
        let applied = self.replica.with_state(State::last_applied);
        let changes = self.replica.changes_after(self.after, usize::MAX);
        // A snapshot can end with entries of Raft itself, which the state's index does not cover.
        self.after = applied.max(changes.as_ref().err().map_or(self.after, |expired| expired.oldest));
        let id = |event: &Event| {
            let Event::ResourceChanged(key) = event else { return None };
            kinds.contains(&key.kind.as_str()).then(|| key.id.clone())
        };
        Some(changes.ok()?.iter().flat_map(|change| change.events.iter()).filter_map(id).collect())
    }

    /// Waits until a cursor, timer or delivery may have changed since the last call of [`Changes::take`].
    async fn applied(&mut self) {
        if self.applied.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until a row of `kinds` may have changed.
    async fn changed(&mut self, kinds: &[&str]) {
        while self.take(kinds).is_some_and(|ids| ids.is_empty()) {
            self.applied().await;
        }
    }
}
