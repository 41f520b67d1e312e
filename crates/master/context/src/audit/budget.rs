//! Limits how many rejected calls of each caller are recorded. The audit trail has a fixed size and rejected
//! calls are cheap to send, so without a limit one caller could evict all other records.

use barque_model::audit::payer;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Number of a caller's rejected calls that are recorded before the limit applies.
pub(super) const BURST: u32 = 100;
/// Time for a caller to regain one record. At this rate, flooding seven masters takes three weeks to fill a
/// trail of 250,000 records.
const REFILL_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of callers with their own budget. All others share the budget of unauthenticated callers.
const CALLERS_MAX: usize = 1000;

/// The remaining budget of each caller.
#[derive(Debug, Default)]
pub(super) struct Budget(BTreeMap<String, Bucket>);

#[derive(Debug)]
struct Bucket {
    /// When the bucket is full again.
    full_at: Instant,
    /// Calls suppressed since the last summary record.
    suppressed: u32,
}

impl Budget {
    /// Returns whether to record another rejected call of this principal. If not, counts the call as
    /// suppressed.
    pub(super) fn spend(&mut self, principal: &str, now: Instant) -> bool {
        let caller = payer(principal);
        if self.0.len() >= CALLERS_MAX {
            self.0.retain(|_, bucket| bucket.suppressed > 0 || bucket.full_at > now);
        }
        let has_own = self.0.len() < CALLERS_MAX || self.0.contains_key(caller);
        let key = if has_own { caller } else { "" };
        let bucket = self.0.entry(key.to_owned()).or_insert(Bucket { full_at: now, suppressed: 0 });
        // The summary of suppressed calls must be recorded first.
        let is_within_budget = bucket.suppressed == 0 && bucket.spend(now);
        bucket.suppressed += u32::from(!is_within_budget && bucket.suppressed < u32::MAX);
        is_within_budget
    }

    /// Takes the suppressed-call counts of the callers that have budget again at `now`, or of all callers for
    /// `None`.
    pub(super) fn take_suppressed(&mut self, now: Option<Instant>) -> Vec<(String, u32)> {
        let mut counts = Vec::new();
        for (caller, bucket) in self.0.iter_mut().filter(|(_, bucket)| bucket.suppressed > 0) {
            if now.is_none_or(|now| bucket.spend(now)) {
                counts.push((caller.clone(), std::mem::take(&mut bucket.suppressed)));
            }
        }
        counts
    }

    /// Returns when the next summary of suppressed calls is due.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.0.values().filter(|bucket| bucket.suppressed > 0).map(Bucket::next_token_at).min()
    }
}

impl Bucket {
    fn next_token_at(&self) -> Instant {
        let burst_window = REFILL_INTERVAL * (BURST - 1);
        self.full_at.checked_sub(burst_window).unwrap_or(self.full_at)
    }

    fn spend(&mut self, now: Instant) -> bool {
        let has_token = self.next_token_at() <= now;
        if has_token {
            self.full_at = self.full_at.max(now) + REFILL_INTERVAL;
        }
        has_token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Spends `count` rejected calls at one instant and returns how many are recorded.
    fn count_recorded(budget: &mut Budget, principal: &str, count: u32, now: Instant) -> u32 {
        (0..count).map(|_| u32::from(budget.spend(principal, now))).sum()
    }

    #[test]
    fn flood_adds_one_record_per_minute() {
        let mut budget = Budget::default();
        let start = Instant::now();
        assert_eq!(count_recorded(&mut budget, "", 100_000, start), BURST);
        let mut records = 0;
        for minute in 1..=60 * 24 {
            let now = start + REFILL_INTERVAL * minute;
            assert_eq!(budget.due_at().map(|due| due <= now), Some(true));
            records += budget.take_suppressed(Some(now)).len();
            assert_eq!(count_recorded(&mut budget, "", 1000, now), 0);
        }
        assert_eq!(records, 60 * 24);
        assert_eq!(count_recorded(&mut budget, "ann", 3, start), 3, "other callers are unaffected");
    }

    #[test]
    fn counts_every_rejected_call() {
        let mut budget = Budget::default();
        let now = Instant::now();
        let roles = ["arn:aws:sts::1:assumed-role/web/a", "arn:aws:sts::1:assumed-role/web/b"];
        let sum = |budget: &mut Budget| {
            roles.map(|role| count_recorded(budget, role, BURST, now)).iter().sum::<u32>()
        };
        assert_eq!(sum(&mut budget), BURST);
        assert_eq!(budget.take_suppressed(Some(now)), []);
        assert_eq!(budget.take_suppressed(None), [("arn:aws:sts::1:assumed-role/web".to_owned(), BURST)]);
        assert_eq!((budget.take_suppressed(None), budget.due_at()), (Vec::new(), None));
    }

    /// A join token can register any number of agents.
    #[test]
    fn agents_share_one_budget() {
        let mut budget = Budget::default();
        let now = Instant::now();
        let sum: u32 = (0..5).map(|id| count_recorded(&mut budget, &format!("agent/{id}"), BURST, now)).sum();
        assert_eq!(sum, BURST);
    }

    #[test]
    fn evicts_refilled_buckets() {
        let mut budget = Budget::default();
        let now = Instant::now();
        for number in 0..CALLERS_MAX + 5 {
            assert!(budget.spend(&number.to_string(), now));
        }
        assert_eq!(budget.0.len(), CALLERS_MAX + 1, "callers beyond the limit share one bucket");
        let later = now + REFILL_INTERVAL;
        assert_eq!(count_recorded(&mut budget, "ann", 2 * BURST, later), BURST);
        assert!(budget.0.len() < 5);
    }
}
