//! Limits how often an agent may request the secrets of one task. Every request is audited, so an agent could
//! otherwise evict all other audit records.

use barque_model::TaskId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Number of requests that a task may make at once: its secrets, a login per image, and retries.
const BURST: u32 = 30;
/// Time for a task to regain one request.
const REFILL_INTERVAL: Duration = Duration::from_secs(10);
/// Number of new tasks after which full buckets are evicted.
const EVICTION_INTERVAL: usize = 1024;

/// A token bucket for each task, stored as the time at which it is full again.
#[derive(Debug, Default)]
pub(crate) struct TaskLimiter(Mutex<BTreeMap<TaskId, Instant>>);

impl TaskLimiter {
    /// Takes a token. Returns false if the task has none left.
    pub(super) fn take(&self, task: TaskId, now: Instant) -> bool {
        let mut buckets = self.0.lock();
        if buckets.len().is_multiple_of(EVICTION_INTERVAL) {
            buckets.retain(|_, full_at| *full_at > now);
        }
        let full_at = buckets.entry(task).or_insert(now);
        let next = now.max(*full_at) + REFILL_INTERVAL;
        let has_token = next <= now + REFILL_INTERVAL * BURST;
        if has_token {
            *full_at = next;
        }
        has_token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_each_task_separately() {
        let limiter = TaskLimiter::default();
        let now = Instant::now();
        let allowed = |task, now| (0..100).filter(|_| limiter.take(TaskId(task), now)).count();
        assert_eq!([allowed(1, now), allowed(2, now), allowed(1, now + REFILL_INTERVAL)], [30, 30, 1]);
    }
}
