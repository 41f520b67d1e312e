//! Terms in which this node has asked another one to lead.
//!
//! Who is asked so stands for election at once, and voters do not wait for the lease of the present leader to end. That request may arrive
//! whenever the network likes, so whoever has made it decides nothing more in that term. Raft itself takes no more writes in it either:
//! if nobody takes over, there is another election.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

#[derive(Debug, Default)]
pub(crate) struct HandOver {
    /// Calls that may ask somebody at any moment, in whatever term it is then.
    under_way: AtomicUsize,
    /// The newest term in which somebody was asked.
    term: AtomicU64,
}

impl HandOver {
    /// Nothing is decided as long as the answer lives.
    pub(crate) fn begin(&self) -> UnderWay<'_> {
        self.under_way.fetch_add(1, Ordering::SeqCst);
        UnderWay(self)
    }

    /// Whether a leader of this term may decide nothing.
    pub(crate) fn forbids(&self, term: u64) -> bool {
        self.under_way.load(Ordering::SeqCst) > 0 || term <= self.term.load(Ordering::SeqCst)
    }
}

/// A call that hands over.
pub(crate) struct UnderWay<'a>(&'a HandOver);

impl UnderWay<'_> {
    /// Somebody was asked in this term.
    pub(crate) fn asked(&self, term: u64) {
        self.0.term.fetch_max(term, Ordering::SeqCst);
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.under_way.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_asked_another_one_to_lead_decides_nothing_before_the_next_term() {
        let hand_over = HandOver::default();
        assert!(!hand_over.forbids(18));
        let under_way = hand_over.begin();
        assert!(hand_over.forbids(20), "a term that began meanwhile is none to decide in");
        under_way.asked(20);
        drop(under_way);
        assert_eq!([18, 20, 21].map(|term| hand_over.forbids(term)), [true, true, false]);
    }
}
