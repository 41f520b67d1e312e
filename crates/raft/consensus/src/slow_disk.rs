//! A leader whose disk is slow lets another one lead: votes, and whoever asks this master, wait for its disk.
//!
//! What a leader's disk still lacks and that of another voter already has shows the slower one, whatever slows it down. Disks that are
//! all slow change nothing: nobody would lead better.

use crate::core::Core;
use barque_buggify::buggify;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// Behind another disk for so many beats, a disk is late: followers would stand for election after as many without a leader.
const LATE_AFTER_BEATS: usize = 3;
/// So many late beats more than others are a slow disk, and no stall that passes: a second of them at least.
const SLOW_AFTER_BEATS: u32 = 20;
/// After a hand-over it does not hand over again for so long, should the others bring leadership back.
const PAUSE: Duration = Duration::from_secs(30);

/// Hands over when it is told that the disk is `slow`, until the node ends.
pub(crate) async fn hand_over(core: Arc<Core>, slow: Arc<Notify>) {
    loop {
        slow.notified().await;
        tracing::warn!("the disk of this leader is slower than another master's, who is asked to lead");
        if core.transfer_leadership(None).await.is_err() {
            tracing::warn!("nobody took over; this master leads on with its slow disk");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// If this node leads: up to which index its disk has the log, and the best of the other voters' disks.
fn on_disk(core: &Core) -> Option<(u64, u64)> {
    if !core.leadership.borrow().is_local {
        return None;
    }
    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let replicated = metrics.replication.as_ref()?;
    let has = |id: u64| replicated.get(&id).copied().flatten().map_or(0, |last| last.index);
    let voters = metrics.membership_config.membership().voter_ids();
    let others = voters.filter(|id| *id != core.node_id).map(has).max()?;
    Some((has(core.node_id), others))
}

/// How far a disk is behind others.
#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// What others had at the last beats, the latest last.
    others: VecDeque<u64>,
    late_beats: u32,
}

impl Lag {
    /// At a beat: whether this node leads, and should not for its disk.
    pub(crate) fn look(&mut self, core: &Core) -> bool {
        let is_slow = on_disk(core).map(|(own, others)| self.is_slow(own, others) || buggify!(HandsOver));
        if is_slow != Some(false) {
            *self = Self::default();
        }
        is_slow == Some(true)
    }

    /// At a beat: the last index on this disk and on the best of the others.
    fn is_slow(&mut self, own: u64, others: u64) -> bool {
        self.others.push_back(others);
        let is_late = self.others.len() > LATE_AFTER_BEATS
            && self.others.pop_front().is_some_and(|others_then| own < others_then);
        self.late_beats = if is_late { self.late_beats + 1 } else { self.late_beats.saturating_sub(1) };
        self.late_beats >= SLOW_AFTER_BEATS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many beats a disk is found slow on which each write takes so many, while others take each entry at once; there is one
    /// entry at each beat.
    fn slow_after(beats_per_write: u64) -> Option<u64> {
        let mut lag = Lag::default();
        (1..2000).find(|beat| lag.is_slow(beat / beats_per_write * beats_per_write, *beat))
    }

    #[test]
    fn a_disk_is_slow_that_lacks_for_long_what_others_have() {
        assert_eq!([1, 3, 4, 6].map(slow_after), [None; 4], "a little later than others is good enough");
        assert!(slow_after(14).is_some_and(|beats| beats < 60));
    }

    #[test]
    fn one_stall_is_no_slow_disk_and_neither_is_silence() {
        let mut lag = Lag::default();
        let stalled = (1..=20).any(|beat| lag.is_slow(0, beat));
        assert!(!stalled && !(21..2000).any(|beat| lag.is_slow(beat, beat)));
        assert!(!(0..2000).any(|_| lag.is_slow(2000, 2000)));
        assert!((0..2000).any(|_| lag.is_slow(2000, 2001)), "it never comes to an end");
    }
}
