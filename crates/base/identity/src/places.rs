//! No caller takes all the room: how many of something there may be at a time, of one address and of all.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

/// Places for callers. Clones are the same places.
#[derive(Debug, Clone)]
pub struct Places {
    each_max: usize,
    all_max: usize,
    taken: Arc<Mutex<Taken>>,
}

#[derive(Debug, Default)]
struct Taken {
    all: usize,
    by_address: BTreeMap<IpAddr, usize>,
}

impl Places {
    /// So many for one address at most, and so many for all.
    #[must_use]
    pub fn new(each_max: usize, all_max: usize) -> Self {
        Self { each_max, all_max, taken: Arc::default() }
    }

    /// A place for a caller from this address, until it is dropped; none if he has as many as he may, or all are taken.
    #[must_use]
    pub fn take(&self, address: Option<IpAddr>) -> Option<Place> {
        let address = address.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), whose);
        let mut taken = self.taken.lock();
        let own = taken.by_address.get(&address).copied().unwrap_or_default();
        if own >= self.each_max || taken.all >= self.all_max {
            return None;
        }
        taken.by_address.insert(address, own + 1);
        taken.all += 1;
        drop(taken);
        Some(Place { taken: Arc::clone(&self.taken), address })
    }
}

/// Who has one version 6 address has the 64 bits after its network.
pub(crate) fn whose(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

/// A place that is taken.
#[derive(Debug)]
pub struct Place {
    taken: Arc<Mutex<Taken>>,
    address: IpAddr,
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        taken.all -= 1;
        let own = taken.by_address.get_mut(&self.address);
        let is_last = own.is_none_or(|own| {
            *own -= 1;
            *own == 0
        });
        if is_last {
            taken.by_address.remove(&self.address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_leaves_room_for_others() {
        let places = Places::new(2, 3);
        let take = |address: &str| places.take(Some(address.parse().unwrap()));
        let (one, two) = (take("10.0.0.1"), take("::ffff:10.0.0.1"));
        assert!(one.is_some() && two.is_some());
        assert!(take("10.0.0.1").is_none(), "it has its two");
        let other = take("fd00::1");
        assert!(other.is_some());
        assert!(take("10.0.0.2").is_none(), "all are taken");
        drop(one);
        assert!(take("fd00::2").is_some(), "one is free again");
        drop((two, other));
        assert!(places.taken.lock().by_address.is_empty());
    }

    #[test]
    fn a_whole_network_of_version_6_is_one_caller() {
        let places = Places::new(1, 9);
        let take = |address: &str| places.take(Some(address.parse().unwrap()));
        let first = take("fd00::1:2:3:4");
        assert!(first.is_some() && take("fd00::ffff:0:0:1").is_none());
        assert!(take("fd00:0:0:1::1").is_some());
    }
}
