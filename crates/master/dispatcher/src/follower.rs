//! Follows the state for those who tell agents what has changed in it. One reader for all sessions, and each change is said once.

use crate::inner::Inner;
use crate::subscriber::Teller;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Changes of the state read at once at most.
const BATCH: usize = 1024;
/// Pause after a look, in which more changes gather: a deployment starts many tasks, and changes one service many times.
const GATHER: Duration = Duration::from_millis(20);
/// The same, as so many times the time that the look took. Nothing is applied while the state is looked at, and a service of
/// thousands of tasks takes milliseconds: without it, looks would follow upon each other and hold up what they are about.
const REST: u32 = 10;
/// The longest pause, for a machine that stood still while it looked.
const REST_MAX: Duration = Duration::from_millis(500);

/// Keeps one of them up to date until the dispatcher stops.
pub(crate) async fn follow<T: Teller>(inner: Arc<Inner>, teller: impl Fn(&Inner) -> &T + Send) {
    let (replica, teller) = (&inner.replica, teller(&inner));
    let mut applied = replica.applied();
    let mut after = *applied.borrow_and_update();
    let tell_all = || replica.with_state(|state| teller.tell(state, teller.all(state)));
    tell_all();
    loop {
        let begun = Instant::now();
        match replica.changes_after(after, BATCH) {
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
                    // Each once, however much has become of it.
                    let concerned: BTreeSet<_> =
                        events.flat_map(|event| teller.concerned(state, event)).collect();
                    teller.tell(state, concerned);
                });
            }
            // The history is gone: a snapshot was installed.
            Err(expired) => {
                after = expired.oldest;
                tell_all();
            }
        }
        let pause = tokio::time::sleep((begun.elapsed() * REST).clamp(GATHER, REST_MAX));
        if inner.stop.run_until_cancelled(pause).await.is_none() {
            return;
        }
    }
}
