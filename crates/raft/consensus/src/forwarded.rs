//! Which forwarded proposals this leader has taken, so that one that is sent again is not appended again.
//!
//! A follower that loses the connection cannot know whether its proposal arrived. It sends it again, under the same
//! request id, to the same leadership. Request ids are remembered in memory, which suffices: a leader that restarts
//! leads under another leadership, and refuses what was meant for the old one.

use barque_storage::types::LeaderId;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// A request id is remembered for at least this long, and at most twice. No proposal may wait longer.
pub(crate) const REMEMBERED: Duration = Duration::from_secs(60);

/// The request ids taken under the present leadership.
#[derive(Debug)]
pub(crate) struct Forwarded {
    leadership: LeaderId,
    recent: BTreeSet<u128>,
    older: BTreeSet<u128>,
    turned: Instant,
}

impl Forwarded {
    pub(crate) fn new(now: Instant) -> Self {
        let leadership = LeaderId { term: 0, node_id: 0 };
        Self { leadership, recent: BTreeSet::new(), older: BTreeSet::new(), turned: now }
    }

    /// Whether this is the first time that the request is sent to this leadership. `None` if a later leadership has been seen: the
    /// request ids of the earlier one are forgotten, and a late request for it must not evict those of the current one.
    pub(crate) fn take(&mut self, leadership: LeaderId, request_id: u128, now: Instant) -> Option<bool> {
        if leadership < self.leadership {
            return None;
        }
        if self.leadership != leadership {
            *self = Self { leadership, ..Self::new(now) };
        } else if now.duration_since(self.turned) >= REMEMBERED {
            self.older = std::mem::take(&mut self.recent);
            self.turned = now;
        }
        Some(!self.older.contains(&request_id) && self.recent.insert(request_id))
    }

    /// Forgets a request that was not appended after all.
    pub(crate) fn give_back(&mut self, leadership: LeaderId, request_id: u128) {
        if self.leadership == leadership {
            self.recent.remove(&request_id);
            self.older.remove(&request_id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Forwarded, REMEMBERED};
    use barque_storage::types::LeaderId;
    use std::time::{Duration, Instant};

    const FIRST: LeaderId = LeaderId { term: 1, node_id: 1 };
    const SECOND: LeaderId = LeaderId { term: 2, node_id: 1 };

    #[test]
    fn a_request_is_taken_once_per_leadership() {
        let now = Instant::now();
        let mut forwarded = Forwarded::new(now);
        assert_eq!(forwarded.take(FIRST, 7, now), Some(true));
        assert_eq!(forwarded.take(FIRST, 7, now), Some(false));
        assert_eq!(forwarded.take(FIRST, 8, now), Some(true));
        assert_eq!(forwarded.take(SECOND, 7, now), Some(true));
    }

    #[test]
    fn a_late_request_for_an_older_leadership_is_rejected_and_evicts_nothing() {
        let now = Instant::now();
        let mut forwarded = Forwarded::new(now);
        assert_eq!(forwarded.take(SECOND, 7, now), Some(true));
        let late = forwarded.take(FIRST, 8, now);
        assert_eq!(forwarded.take(SECOND, 7, now), Some(false), "a retry would be appended twice");
        assert_eq!(late, None);
    }

    #[test]
    fn what_was_not_appended_is_taken_again() {
        let now = Instant::now();
        let mut forwarded = Forwarded::new(now);
        assert_eq!(forwarded.take(FIRST, 7, now), Some(true));
        forwarded.give_back(SECOND, 7);
        assert_eq!(forwarded.take(FIRST, 7, now), Some(false));
        forwarded.give_back(FIRST, 7);
        assert_eq!(forwarded.take(FIRST, 7, now), Some(true));
    }

    #[test]
    fn a_request_is_remembered_as_long_as_it_may_wait_and_forgotten_some_time_later() {
        let start = Instant::now();
        let mut forwarded = Forwarded::new(start);
        let taken = start + REMEMBERED - Duration::from_millis(1);
        assert_eq!(forwarded.take(FIRST, 7, taken), Some(true));
        for later in [1_u32, 2] {
            let now = taken + REMEMBERED * later / 2;
            assert_eq!(forwarded.take(FIRST, 7, now), Some(false), "{later}");
        }
        let now = taken + 2 * REMEMBERED;
        assert_eq!(forwarded.take(FIRST, 8, now), Some(true));
        assert_eq!(forwarded.take(FIRST, 7, now + REMEMBERED), Some(true), "memory is bounded");
    }
}
