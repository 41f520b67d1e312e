//! Shares a pool of capacity among callers, so that none can lock the others out.

use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// A pool with a limit per caller and a total limit. Clones share their state.
///
/// A full pool evicts the oldest permit of the caller that holds the most, if that is more than the new caller
/// holds. The holder of a permit therefore does its work in [`CallerPermit::run`].
#[derive(Debug, Clone)]
pub struct CallerLimiter {
    per_caller_max: usize,
    total_max: usize,
    usage: Arc<Mutex<Usage>>,
}

#[derive(Debug, Default)]
struct Usage {
    total: usize,
    last_id: u64,
    by_caller: BTreeMap<String, Share>,
}

#[derive(Debug, Default)]
struct Share {
    total: usize,
    /// The amount and the eviction signal of each permit, oldest first.
    permits: BTreeMap<u64, (usize, CancellationToken)>,
}

impl CallerLimiter {
    /// Creates a pool with a limit per caller and a total limit.
    #[must_use]
    pub fn new(per_caller_max: usize, total_max: usize) -> Self {
        Self { per_caller_max, total_max, usage: Arc::default() }
    }

    /// Acquires one unit for the client at `address`. See [`Self::acquire`].
    #[must_use]
    pub fn try_acquire(&self, address: Option<IpAddr>) -> Option<CallerPermit> {
        self.acquire(&Self::caller_at(address), 1)
    }

    /// Returns the name of the caller for a client that is known only by its address.
    #[must_use]
    pub fn caller_at(address: Option<IpAddr>) -> String {
        address.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), client_key).to_string()
    }

    /// Acquires `amount` units for `caller`. Returns `None` if that exceeds the caller's limit, or if the pool is
    /// full and no other caller holds more.
    #[must_use]
    pub fn acquire(&self, caller: &str, amount: usize) -> Option<CallerPermit> {
        let mut usage = self.usage.lock();
        let held = usage.by_caller.get(caller).map_or(0, |share| share.total);
        if held.saturating_add(amount) > self.per_caller_max.min(self.total_max) {
            return None;
        }

        while usage.total + amount > self.total_max {
            let (victim, id) = usage.eviction_candidate(held)?;
            usage.release(&victim, id)?.cancel();
        }

        let evicted = CancellationToken::new();
        usage.total += amount;
        usage.last_id += 1;
        let id = usage.last_id;
        let share = usage.by_caller.entry(caller.to_owned()).or_default();
        share.total += amount;
        share.permits.insert(id, (amount, evicted.clone()));
        drop(usage);

        Some(CallerPermit { usage: Arc::clone(&self.usage), caller: caller.to_owned(), id, evicted })
    }
}

impl Usage {
    /// Returns the oldest permit of the largest caller, if that caller holds more than `held`.
    fn eviction_candidate(&self, held: usize) -> Option<(String, u64)> {
        let larger = self.by_caller.iter().filter(|(_, share)| share.total > held);
        let candidates = larger.filter_map(|(caller, share)| {
            Some((share.total, Reverse(*share.permits.keys().next()?), caller))
        });
        let (_, Reverse(id), caller) = candidates.max()?;
        Some((caller.clone(), id))
    }

    /// Removes a permit and returns its eviction signal, or `None` if it was already evicted.
    fn release(&mut self, caller: &str, id: u64) -> Option<CancellationToken> {
        let share = self.by_caller.get_mut(caller)?;
        let (amount, evicted) = share.permits.remove(&id)?;
        share.total -= amount;
        self.total -= amount;
        if share.permits.is_empty() {
            self.by_caller.remove(caller);
        }
        Some(evicted)
    }
}

/// Returns the key that identifies a client: its IPv4 address or its IPv6 /64 prefix, since one client
/// controls a whole /64.
pub(crate) fn client_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

/// A permit, released on drop.
#[derive(Debug)]
pub struct CallerPermit {
    usage: Arc<Mutex<Usage>>,
    caller: String,
    id: u64,
    evicted: CancellationToken,
}

impl CallerPermit {
    /// Runs `work`. Drops it and returns `None` if the permit is evicted first.
    pub fn run<F: Future>(&self, work: F) -> impl Future<Output = Option<F::Output>> + use<F> {
        self.evicted.clone().run_until_cancelled_owned(work)
    }

    /// Returns whether the permit has been evicted.
    #[must_use]
    pub fn is_evicted(&self) -> bool {
        self.evicted.is_cancelled()
    }
}

impl Drop for CallerPermit {
    fn drop(&mut self) {
        self.usage.lock().release(&self.caller, self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_cannot_take_all_permits() {
        let limiter = CallerLimiter::new(2, 3);
        let take = |address: &str| limiter.try_acquire(Some(address.parse().unwrap()));
        let first = take("10.0.0.1");
        let second = take("::ffff:10.0.0.1");
        assert!(first.is_some() && second.is_some());
        assert!(take("10.0.0.1").is_none(), "the per-address limit should be reached");

        drop(first);
        assert!(take("10.0.0.1").is_some(), "a permit should have been released");
        drop(second);
        assert!(limiter.usage.lock().by_caller.is_empty());
    }

    #[test]
    fn full_pool_evicts_the_oldest_permit_of_its_largest_user() {
        let limiter = CallerLimiter::new(4, 4);
        let take = |caller| limiter.acquire(caller, 1);
        let held = ["small", "large", "large", "large"].map(|caller| take(caller).unwrap());
        assert!(take("large").is_none());

        let _newcomer = take("new").unwrap();

        assert_eq!(held.each_ref().map(|permit| permit.evicted.is_cancelled()), [false, true, false, false]);
        drop(held);
        assert_eq!(limiter.usage.lock().total, 1);
    }

    #[test]
    fn many_callers_with_one_permit_each_do_not_lock_out_another() {
        let limiter = CallerLimiter::new(9, 2);
        let held = ["a", "b"].map(|caller| limiter.acquire(caller, 1).unwrap());

        assert!(limiter.acquire("c", 1).is_some());
        assert!(held[0].evicted.is_cancelled());
    }

    #[test]
    fn ipv6_prefix_counts_as_one_caller() {
        let limiter = CallerLimiter::new(1, 9);
        let take = |address: &str| limiter.try_acquire(Some(address.parse().unwrap()));
        let first = take("fd00::1:2:3:4");
        assert!(first.is_some() && take("fd00::ffff:0:0:1").is_none());
        assert!(take("fd00:0:0:1::1").is_some());
    }
}
