//! Limits concurrency per source address and in total, so that one caller cannot use all capacity.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

/// A concurrency limiter keyed by source address. Clones share their state.
#[derive(Debug, Clone)]
pub struct CallerLimiter {
    per_address_max: usize,
    total_max: usize,
    usage: Arc<Mutex<Usage>>,
}

#[derive(Debug, Default)]
struct Usage {
    total: usize,
    by_address: BTreeMap<IpAddr, usize>,
}

impl CallerLimiter {
    /// Creates a limiter with a per-address limit and a total limit.
    #[must_use]
    pub fn new(per_address_max: usize, total_max: usize) -> Self {
        Self { per_address_max, total_max, usage: Arc::default() }
    }

    /// Acquires a permit for `address`. Returns `None` if the per-address or total limit has been reached.
    #[must_use]
    pub fn try_acquire(&self, address: Option<IpAddr>) -> Option<CallerPermit> {
        let address = address.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), client_key);
        let mut usage = self.usage.lock();
        let count = usage.by_address.get(&address).copied().unwrap_or_default();
        if count >= self.per_address_max || usage.total >= self.total_max {
            return None;
        }
        usage.by_address.insert(address, count + 1);
        usage.total += 1;
        drop(usage);
        Some(CallerPermit { usage: Arc::clone(&self.usage), address })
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
    address: IpAddr,
}

impl Drop for CallerPermit {
    fn drop(&mut self) {
        let mut usage = self.usage.lock();
        usage.total -= 1;
        let count = usage.by_address.get_mut(&self.address);
        let is_last = count.is_none_or(|count| {
            *count -= 1;
            *count == 0
        });
        if is_last {
            usage.by_address.remove(&self.address);
        }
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
        let other = take("fd00::1");
        assert!(other.is_some());
        assert!(take("10.0.0.2").is_none(), "the total limit should be reached");
        drop(first);
        assert!(take("fd00::2").is_some(), "a permit should have been released");
        drop((second, other));
        assert!(limiter.usage.lock().by_address.is_empty());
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
