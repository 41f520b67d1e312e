//! Follows state changes and publishes them to agents. One reader serves all sessions, and each change is
//! published once.

use crate::inner::Inner;
use crate::subscriber::Publisher;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of changes per read.
const BATCH_CHANGES_MAX: usize = 1024;
/// Minimum delay between passes, which lets changes accumulate: a deployment starts many tasks and updates
/// one service many times.
const DELAY_MIN: Duration = Duration::from_millis(20);
/// The delay is at least this multiple of the last pass's duration. A pass blocks apply and takes
/// milliseconds for a service with thousands of tasks, so back-to-back passes would delay the changes that
/// they publish.
const DELAY_FACTOR: u32 = 10;
/// Maximum delay, in case the host stalled during a pass.
const DELAY_MAX: Duration = Duration::from_millis(500);

/// Keeps a publisher up to date until the dispatcher stops.
pub(crate) async fn follow<T: Publisher>(inner: Arc<Inner>, publisher: impl Fn(&Inner) -> &T + Send) {
    let replica = &inner.replica;
    let publisher = publisher(&inner);
    let mut applied = replica.applied();
    let mut after = *applied.borrow_and_update();
    let publish_all = || replica.with_state(|state| publisher.publish(state, publisher.all_subjects(state)));
    publish_all();
    loop {
        let started = Instant::now();
        match replica.changes_after(after, BATCH_CHANGES_MAX) {
            Ok(changes) if changes.is_empty() => {
                tokio::select! {
                    () = inner.stop.cancelled() => return,
                    changed = applied.changed() => if changed.is_err() { return },
                }
                continue;
            }
            Ok(changes) => {
                after = changes.last().map_or(after, |change| change.index);
                replica.with_state(|state| {
                    let events = changes.iter().flat_map(|change| change.events.iter());
                    // Handle each subject once, however many events affect it.
                    let affected: BTreeSet<_> =
                        events.flat_map(|event| publisher.affected_subjects(state, event)).collect();
                    publisher.publish(state, affected);
                });
            }
            // The history has expired, for example after a snapshot installation.
            Err(expired) => {
                after = expired.oldest;
                publish_all();
            }
        }
        let delay = tokio::time::sleep((started.elapsed() * DELAY_FACTOR).clamp(DELAY_MIN, DELAY_MAX));
        if inner.stop.run_until_cancelled(delay).await.is_none() {
            return;
        }
    }
}
