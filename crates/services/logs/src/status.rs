//! Counts and logs what ingestion accepts, refuses and loses.

use barque_context::MasterContext;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;
use tokio::time::Instant;

/// Minimum time between two warnings about one counter.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Something that a master counts from its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Counter {
    /// Events that were stored.
    Stored,
    /// Events that were refused by a quota. Their senders retry.
    Throttled,
    /// Events whose timestamps were outside the accepted range.
    Rejected,
    /// Stored events whose metric filters published nothing because of a failure.
    NotFiltered,
    /// Matching events that were not delivered to a subscription.
    NotDelivered,
    /// Events that the OTLP endpoint accepted.
    Exported,
    /// Stored events that were not exported.
    NotExported,
    /// Streams that were removed because their number was near the quota.
    EvictedStreams,
}

#[derive(Default)]
struct Status(Mutex<BTreeMap<Counter, (u64, Option<Instant>)>>);

/// Returns this master's counters that are not zero.
#[must_use]
pub fn counters(master: &MasterContext) -> BTreeMap<Counter, u64> {
    master.local::<Status>().0.lock().iter().map(|(counter, (count, _))| (*counter, *count)).collect()
}

pub(crate) fn count(master: &MasterContext, counter: Counter, amount: usize) {
    master.local::<Status>().0.lock().entry(counter).or_default().0 += amount as u64;
}

/// Counts a problem, and logs it unless that was done recently.
pub(crate) fn report(
    master: &MasterContext,
    counter: Counter,
    amount: usize,
    group: &str,
    cause: impl Display,
) {
    if amount == 0 {
        return;
    }
    let status = master.local::<Status>();
    let mut counters = status.0.lock();
    let (total, warned_at) = counters.entry(counter).or_default();
    *total += amount as u64;
    if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
        *warned_at = Some(Instant::now());
        tracing::warn!(outcome = ?counter, total = *total, group, %cause, "failed to process log events");
    }
}
