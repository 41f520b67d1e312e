//! Ejects a target that accepts no connection or, as Service Connect does, one that fails repeatedly.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// The number of failures within [`WINDOW`] that eject a target.
const FAILURES_MAX: usize = 5;
const WINDOW: Duration = Duration::from_secs(30);
/// Each consecutive ejection lasts this much longer than the previous one.
const EJECTION_STEP: Duration = Duration::from_secs(30);
const EJECTION_MAX: Duration = Duration::from_secs(300);
/// The ejection of a target that accepts no connection, which is nginx's default `fail_timeout`.
const SILENCE_EJECTION: Duration = Duration::from_secs(10);

/// The recent failures of one target.
#[derive(Default)]
pub(super) struct Outlier {
    /// Lets selection skip the lock and the clock for targets that are not ejected.
    may_be_ejected: AtomicBool,
    history: Mutex<History>,
}

#[derive(Default)]
struct History {
    failures: VecDeque<Instant>,
    ejection: Duration,
    ejected_until: Option<Instant>,
    silent_until: Option<Instant>,
}

impl Outlier {
    pub(super) fn record_failure(&self) {
        let now = Instant::now();
        let mut history = self.history.lock();
        if history.ejected_until.is_some_and(|until| now < until) {
            return;
        }
        history.failures.retain(|failure| now - *failure < WINDOW);
        history.failures.push_back(now);
        if history.failures.len() >= FAILURES_MAX {
            let is_consecutive = history.ejected_until.is_some_and(|until| now - until < EJECTION_MAX);
            let previous = if is_consecutive { history.ejection } else { Duration::ZERO };
            history.ejection = (previous + EJECTION_STEP).min(EJECTION_MAX);
            history.ejected_until = Some(now + history.ejection);
            history.failures.clear();
            self.may_be_ejected.store(true, Relaxed);
        }
    }

    pub(super) fn record_silence(&self) {
        let mut history = self.history.lock();
        history.silent_until = Some(Instant::now() + SILENCE_EJECTION);
        self.may_be_ejected.store(true, Relaxed);
    }

    pub(super) fn is_ejected(&self) -> bool {
        if !self.may_be_ejected.load(Relaxed) {
            return false;
        }
        let history = self.history.lock();
        let is_ejected =
            history.ejected_until.max(history.silent_until).is_some_and(|until| Instant::now() < until);
        self.may_be_ejected.store(is_ejected, Relaxed);
        is_ejected
    }
}
