//! Applied requests, by ID and in apply order.

use super::sharded_map::ShardedMap;
use crate::entry::RequestId;
use crate::request::RequestRecord;
use alloc::collections::VecDeque;
use barque_model::Timestamp;

/// How long a request is retained: several times the longest deadline of a proposer.
pub const REQUEST_RETENTION_MS: u64 = 10 * 60 * 1000;

/// Maximum number of requests retained, regardless of age: about 10 MiB. At 10 000 writes per second that
/// spans ten seconds, many times the duration of a leader change; proposers do not retry for longer under
/// such load.
pub const REQUESTS_MAX: usize = 100_000;

/// Number of requests retained regardless of age. Above it, at most two expire per entry, because a clock
/// jump ages all of them at once while some may still be retried.
pub const REQUESTS_MIN: usize = 1000;

/// The most recently applied requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Requests {
    by_id: ShardedMap<RequestId, RequestRecord>,
    /// Oldest first. The clock is monotonic, so this is also time order.
    order: VecDeque<RequestId>,
}

impl Requests {
    pub(crate) fn get(&self, id: RequestId) -> Option<&RequestRecord> {
        self.by_id.get(&id)
    }

    /// Iterates from oldest to newest.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (RequestId, &RequestRecord)> {
        self.order.iter().filter_map(|id| Some((*id, self.by_id.get(id)?)))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn insert(&mut self, id: RequestId, record: RequestRecord) {
        if self.by_id.insert(id, record).is_none() {
            self.order.push_back(id);
        }
        while self.order.len() > REQUESTS_MAX {
            self.evict_oldest();
        }
    }

    pub(crate) fn expire(&mut self, now: Timestamp) {
        let is_old = |record: &RequestRecord| now.since_ms(record.applied_at) > REQUEST_RETENTION_MS;
        for _ in 0..2 {
            let oldest = self.order.front().filter(|_| self.order.len() > REQUESTS_MIN);
            if oldest.and_then(|id| self.by_id.get(id)).is_some_and(is_old) {
                self.evict_oldest();
            }
        }
    }

    fn evict_oldest(&mut self) {
        if let Some(id) = self.order.pop_front() {
            self.by_id.remove(&id);
        }
    }
}
