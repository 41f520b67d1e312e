//! Whether this master hears its agents in time. One that has too much to do finds all of them silent, and to replace their tasks would
//! give it more to do. The idea is Lifeguard's (Dadgar, Phillips and Currey, 2018): suspect yourself first.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// A probe among the sessions, which waits for its turn as they do.
#[derive(Debug)]
pub(crate) struct Lateness {
    interval: Duration,
    probe: Mutex<Probe>,
}

#[derive(Debug)]
struct Probe {
    due_at: Instant,
    /// By how much the one before was late.
    late: Duration,
}

impl Lateness {
    /// For sessions with a heartbeat in each `interval`.
    pub(crate) fn new(interval: Duration) -> Self {
        let probe = Probe { due_at: Instant::now() + interval, late: Duration::ZERO };
        Self { interval, probe: Mutex::new(probe) }
    }

    /// Runs for ever, on the threads that serve sessions.
    pub(crate) async fn probe(&self) {
        loop {
            tokio::time::sleep(self.interval).await;
            let (mut probe, now) = (self.probe.lock(), Instant::now());
            *probe = Probe { due_at: now + self.interval, late: now.saturating_duration_since(probe.due_at) };
        }
    }

    /// Whether a turn takes half a beat or more to come. A heartbeat and its answer need four turns, and after three beats an agent leaves.
    pub(crate) fn is_late(&self) -> bool {
        let probe = self.probe.lock();
        probe.late.max(probe.due_at.elapsed()) >= self.interval / 2
    }
}
