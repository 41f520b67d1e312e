//! Detects whether this master processes agent messages in time. An overloaded master would see all of its
//! agents as silent, and replacing their tasks would add more load. The idea is Lifeguard's local health
//! awareness (Dadgar, Phillips and Currey, 2018).

use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Measures scheduling lag with a timer task that runs on the same threads as the sessions.
#[derive(Debug)]
pub(crate) struct OverloadProbe {
    interval: Duration,
    probe: Mutex<Probe>,
}

#[derive(Debug)]
struct Probe {
    due_at: Instant,
    /// Lag of the previous tick.
    lag: Duration,
}

impl OverloadProbe {
    /// Creates a probe for sessions whose heartbeat interval is `interval`.
    pub(crate) fn new(interval: Duration) -> Self {
        let probe = Probe { due_at: Instant::now() + interval, lag: Duration::ZERO };
        Self { interval, probe: Mutex::new(probe) }
    }

    /// Runs forever. Must be spawned on the threads that serve sessions.
    pub(crate) async fn probe(&self) {
        loop {
            tokio::time::sleep(self.interval).await;
            let mut probe = self.probe.lock();
            let now = Instant::now();
            *probe = Probe { due_at: now + self.interval, lag: now.saturating_duration_since(probe.due_at) };
        }
    }

    /// Returns whether the scheduling lag is at least half a heartbeat interval. A heartbeat and its
    /// acknowledgement are scheduled four times, and an agent leaves after three intervals.
    pub(crate) fn is_overloaded(&self) -> bool {
        let probe = self.probe.lock();
        probe.lag.max(probe.due_at.elapsed()) >= self.interval / 2
    }
}
