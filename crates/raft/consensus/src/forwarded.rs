//! Deduplicates forwarded proposals on the leader.
//!
//! A follower that loses its connection cannot know whether its proposal arrived, so it resends it with the
//! same request ID to the same leadership. Keeping the IDs in memory is enough: a restarted leader has a new
//! term and rejects proposals meant for the old one.

use barque_storage::types::LeaderId;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// A request ID is retained for between one and two of these periods. No proposal may be pending for longer.
pub(crate) const DEDUPLICATION_WINDOW: Duration = Duration::from_secs(60);

/// The request IDs accepted during the current leadership.
#[derive(Debug)]
pub(crate) struct ForwardedRequests {
    leadership: LeaderId,
    recent: BTreeSet<u128>,
    older: BTreeSet<u128>,
    rotated_at: Instant,
}

impl ForwardedRequests {
    pub(crate) fn new(now: Instant) -> Self {
        let leadership = LeaderId { term: 0, node_id: 0 };
        Self { leadership, recent: BTreeSet::new(), older: BTreeSet::new(), rotated_at: now }
    }

    /// Records a request and returns whether it is new for this leadership. Returns `None` if a later
    /// leadership has been seen: the earlier one's request IDs are gone, and a late request for it must not
    /// evict those of the current one.
    pub(crate) fn insert(&mut self, leadership: LeaderId, request_id: u128, now: Instant) -> Option<bool> {
        if leadership < self.leadership {
            return None;
        }
        if self.leadership != leadership {
            *self = Self { leadership, ..Self::new(now) };
        } else if now.duration_since(self.rotated_at) >= DEDUPLICATION_WINDOW {
            self.older = std::mem::take(&mut self.recent);
            self.rotated_at = now;
        }
        Some(!self.older.contains(&request_id) && self.recent.insert(request_id))
    }

    /// Removes a request that was not appended, so that a retry is accepted.
    pub(crate) fn remove(&mut self, leadership: LeaderId, request_id: u128) {
        if self.leadership == leadership {
            self.recent.remove(&request_id);
            self.older.remove(&request_id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DEDUPLICATION_WINDOW, ForwardedRequests};
    use barque_storage::types::LeaderId;
    use std::time::{Duration, Instant};

    const FIRST: LeaderId = LeaderId { term: 1, node_id: 1 };
    const SECOND: LeaderId = LeaderId { term: 2, node_id: 1 };

    #[test]
    fn accepts_request_once_per_leadership() {
        let now = Instant::now();
        let mut forwarded = ForwardedRequests::new(now);
        assert_eq!(forwarded.insert(FIRST, 7, now), Some(true));
        assert_eq!(forwarded.insert(FIRST, 7, now), Some(false));
        assert_eq!(forwarded.insert(FIRST, 8, now), Some(true));
        assert_eq!(forwarded.insert(SECOND, 7, now), Some(true));
    }

    #[test]
    fn rejects_request_for_older_leadership_without_evicting() {
        let now = Instant::now();
        let mut forwarded = ForwardedRequests::new(now);
        assert_eq!(forwarded.insert(SECOND, 7, now), Some(true));
        let late = forwarded.insert(FIRST, 8, now);
        assert_eq!(forwarded.insert(SECOND, 7, now), Some(false), "a retry would be appended twice");
        assert_eq!(late, None);
    }

    #[test]
    fn accepts_request_again_after_removal() {
        let now = Instant::now();
        let mut forwarded = ForwardedRequests::new(now);
        assert_eq!(forwarded.insert(FIRST, 7, now), Some(true));
        forwarded.remove(SECOND, 7);
        assert_eq!(forwarded.insert(FIRST, 7, now), Some(false));
        forwarded.remove(FIRST, 7);
        assert_eq!(forwarded.insert(FIRST, 7, now), Some(true));
    }

    #[test]
    fn retains_request_for_window_then_evicts_it() {
        let start = Instant::now();
        let mut forwarded = ForwardedRequests::new(start);
        let inserted_at = start + DEDUPLICATION_WINDOW - Duration::from_millis(1);
        assert_eq!(forwarded.insert(FIRST, 7, inserted_at), Some(true));
        for later in [1_u32, 2] {
            let now = inserted_at + DEDUPLICATION_WINDOW * later / 2;
            assert_eq!(forwarded.insert(FIRST, 7, now), Some(false), "{later}");
        }
        let now = inserted_at + 2 * DEDUPLICATION_WINDOW;
        assert_eq!(forwarded.insert(FIRST, 8, now), Some(true));
        assert_eq!(
            forwarded.insert(FIRST, 7, now + DEDUPLICATION_WINDOW),
            Some(true),
            "old request IDs should be evicted"
        );
    }
}
