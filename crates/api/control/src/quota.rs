//! Limits concurrent work in total and per principal, so that one principal cannot take all of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// A pool of permits. Clones share it.
#[derive(Clone)]
pub(crate) struct Quota {
    principal_max: usize,
    usage: Arc<Mutex<Usage>>,
}

#[derive(Default)]
struct Usage {
    total: usize,
    by_principal: BTreeMap<String, usize>,
}

/// One unit of a quota, returned when it is dropped.
pub(crate) struct Permit {
    usage: Arc<Mutex<Usage>>,
    principal: String,
}

impl Quota {
    /// One principal may hold `principal_max` permits, and all together twice as many.
    pub(crate) fn new(principal_max: usize) -> Self {
        Self { principal_max, usage: Arc::default() }
    }

    pub(crate) fn try_acquire(&self, principal: &str) -> Option<Permit> {
        let mut usage = self.usage.lock();
        let held = usage.by_principal.get(principal).copied().unwrap_or_default();
        if held >= self.principal_max || usage.total >= 2 * self.principal_max {
            return None;
        }
        usage.total += 1;
        usage.by_principal.insert(principal.to_owned(), held + 1);
        Some(Permit { usage: Arc::clone(&self.usage), principal: principal.to_owned() })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut usage = self.usage.lock();
        usage.total -= 1;
        if let Some((principal, held @ 2..)) = usage.by_principal.remove_entry(&self.principal) {
            usage.by_principal.insert(principal, held - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_principal_cannot_exhaust_quota() {
        let quota = Quota::new(2);
        let take_all = |principal| std::iter::from_fn(|| quota.try_acquire(principal)).collect::<Vec<_>>();
        let mut ann = take_all("ann");
        let bob = take_all("bob");
        assert_eq!((ann.len(), bob.len(), take_all("eve").len()), (2, 2, 0));
        ann.pop();
        assert_eq!(take_all("eve").len(), 1);
        drop((ann, bob));
        assert!(quota.usage.lock().by_principal.is_empty());
    }
}
