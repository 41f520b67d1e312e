//! Asynchronous locks by key.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// A lock for each key. Its size is bounded by the number of concurrent users, not of keys that were ever used.
#[derive(Debug)]
pub(super) struct Locks<K>(Mutex<BTreeMap<K, Arc<tokio::sync::Mutex<()>>>>);

impl<K: Ord> Locks<K> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Returns the lock of `key`, and discards the locks that no caller holds or waits for.
    pub(super) fn get(&self, key: K) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(key).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retains_only_locks_in_use() {
        let locks = Locks::new();
        let held = locks.get(0);
        (1..100).for_each(|key| drop(locks.get(key)));
        assert!(Arc::ptr_eq(&held, &locks.get(0)));
        assert_eq!(locks.0.lock().len(), 1);
    }
}
