//! Tracks the terms in which this node has requested a leadership transfer.
//!
//! The target campaigns immediately, and voters do not wait for the current leader lease to expire. The
//! request can be delayed arbitrarily, so its sender must not act as the leader for the rest of that term.
//! Raft accepts no more writes in that term either; if the target does not take over, a normal election
//! follows.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

#[derive(Debug, Default)]
pub(crate) struct LeadershipTransfers {
    /// Number of calls in progress that may request a transfer at any moment, in whichever term is then
    /// current.
    in_progress: AtomicUsize,
    /// The latest term in which a transfer was requested.
    term: AtomicU64,
}

impl LeadershipTransfers {
    /// Suspends the leader lease until the returned guard is dropped.
    pub(crate) fn begin(&self) -> TransferGuard<'_> {
        self.in_progress.fetch_add(1, Ordering::SeqCst);
        TransferGuard(self)
    }

    /// Returns whether the leader lease is void in `term`.
    pub(crate) fn voids_lease(&self, term: u64) -> bool {
        self.in_progress.load(Ordering::SeqCst) > 0 || term <= self.term.load(Ordering::SeqCst)
    }
}

/// Guard for a leadership transfer in progress.
pub(crate) struct TransferGuard<'a>(&'a LeadershipTransfers);

impl TransferGuard<'_> {
    /// Records that a transfer was requested in `term`.
    pub(crate) fn record_request(&self, term: u64) {
        self.0.term.fetch_max(term, Ordering::SeqCst);
    }
}

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        self.0.in_progress.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfer_voids_lease_until_next_term() {
        let transfers = LeadershipTransfers::default();
        assert!(!transfers.voids_lease(18));
        let guard = transfers.begin();
        assert!(transfers.voids_lease(20), "a term that begins during the transfer should have no lease");
        guard.record_request(20);
        drop(guard);
        assert_eq!([18, 20, 21].map(|term| transfers.voids_lease(term)), [true, true, false]);
    }
}
