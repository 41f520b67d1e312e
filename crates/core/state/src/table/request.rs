//! Requests by id, and in the order they were applied.

use super::piece_map::PieceMap;
use crate::entry::RequestId;
use crate::request::RequestUse;
use alloc::collections::VecDeque;
use barque_model::Timestamp;

/// How long a request is remembered. Nobody waits that long for an answer: the longest deadline of a proposer is a
/// fraction of it.
pub const REQUEST_KEPT_MS: u64 = 10 * 60 * 1000;

/// How many requests are remembered at most, however young: about 10 MiB. At 10 000 writes a second they span ten
/// seconds, many times what a change of leaders takes; proposers do not try longer than that under such a load.
pub const REQUESTS_MAX: usize = 100_000;

/// How many are remembered however old they are, and of the others two go with each that comes: a clock that jumps by years ages all
/// of them at once, and some may just be on their way again.
pub const REQUESTS_MIN: usize = 1000;

/// The requests applied last.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Requests {
    by_id: PieceMap<RequestId, RequestUse>,
    /// Oldest first. The clock never goes back, so this is also their order in time.
    order: VecDeque<RequestId>,
}

impl Requests {
    pub(crate) fn get(&self, id: RequestId) -> Option<&RequestUse> {
        self.by_id.get(&id)
    }

    /// Oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (RequestId, &RequestUse)> {
        self.order.iter().filter_map(|id| Some((*id, self.by_id.get(id)?)))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn insert(&mut self, id: RequestId, used: RequestUse) {
        if self.by_id.insert(id, used).is_none() {
            self.order.push_back(id);
        }
        while self.order.len() > REQUESTS_MAX {
            self.forget_oldest();
        }
    }

    pub(crate) fn expire(&mut self, now: Timestamp) {
        let is_old = |used: &RequestUse| now.since_ms(used.applied_at) > REQUEST_KEPT_MS;
        for _ in 0..2 {
            let oldest = self.order.front().filter(|_| self.order.len() > REQUESTS_MIN);
            if oldest.and_then(|id| self.by_id.get(id)).is_some_and(is_old) {
                self.forget_oldest();
            }
        }
    }

    fn forget_oldest(&mut self) {
        if let Some(id) = self.order.pop_front() {
            self.by_id.remove(&id);
        }
    }
}
