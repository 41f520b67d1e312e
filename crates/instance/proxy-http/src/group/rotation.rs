//! The algorithms that select among a group's candidates.

use super::{RETRIES_MAX, Target};
use barque_proxy_api::Algorithm;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// The targets that can receive new traffic, ordered by key.
#[derive(Default)]
pub(super) struct Rotation {
    pub(super) slots: Vec<Slot>,
    pub(super) slow_start: Duration,
    /// False if the group fails open.
    pub(super) has_healthy: bool,
}

pub(super) struct Slot {
    pub(super) target: Arc<Target>,
    pub(super) slow_start_end: Option<Instant>,
}

impl Slot {
    fn is_available(&self, excluded: &[SocketAddr]) -> bool {
        !excluded.contains(&self.target.address) && !self.target.outlier.is_ejected()
    }
}

impl Rotation {
    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Returns whether a healthy target is outside slow start. Without one, a new target gets its full share at once.
    pub(super) fn has_warm_target(&self) -> bool {
        let now = Instant::now();
        self.has_healthy && self.slots.iter().any(|slot| slot.slow_start_end.is_none_or(|end| end <= now))
    }

    /// Returns whether a target other than `selected` could take its traffic.
    pub(super) fn has_alternative(&self, selected: &Target, excluded: &[SocketAddr]) -> bool {
        excluded.len() < RETRIES_MAX
            && self
                .slots
                .iter()
                .any(|slot| slot.target.address != selected.address && slot.is_available(excluded))
    }

    pub(super) fn find(&self, id: u64) -> Option<&Arc<Target>> {
        self.slots.iter().map(|slot| &slot.target).find(|target| target.id == id)
    }

    /// Selects by rendezvous hashing.
    pub(super) fn select_by_hash(&self, hash: u64, excluded: &[SocketAddr]) -> Option<&Arc<Target>> {
        let targets = self.slots.iter().map(|slot| &slot.target);
        targets
            .filter(|target| !excluded.contains(&target.address))
            .max_by_key(|target| (!target.outlier.is_ejected(), mix(hash ^ target.id)))
    }

    pub(super) fn select(
        &self,
        algorithm: Algorithm,
        cursor: &AtomicUsize,
        excluded: &[SocketAddr],
    ) -> Option<&Arc<Target>> {
        let count = self.slots.len();
        if count == 0 {
            return None;
        }
        // A retry leaves the cursor alone. Otherwise, of two targets, the failing one would be first for every request.
        let is_random = algorithm == Algorithm::WeightedRandom || !excluded.is_empty();
        let start =
            if is_random { rand::random_range(0..count) } else { cursor.fetch_add(1, Relaxed) % count };
        let order = self.slots[start..].iter().chain(&self.slots[..start]);
        let mut available = order.clone().enumerate().filter(|(_, slot)| slot.is_available(excluded));
        let selected = if algorithm == Algorithm::LeastOutstandingRequests {
            available.min_by_key(|(_, slot)| slot.target.in_flight())
        } else {
            // The cursor passes the skipped targets too, so that their successor does not inherit their share.
            available.find(|(_, slot)| self.takes_turn(slot)).inspect(|(skipped, _)| {
                if *skipped > 0 && !is_random {
                    cursor.fetch_add(*skipped, Relaxed);
                }
            })
        };
        let fallback = || {
            let remaining = order.filter(|slot| !excluded.contains(&slot.target.address));
            remaining.min_by_key(|slot| slot.target.outlier.is_ejected())
        };
        selected.map(|(_, slot)| slot).or_else(fallback).map(|slot| &slot.target)
    }

    /// Returns true with a probability that grows linearly during the target's slow start.
    fn takes_turn(&self, slot: &Slot) -> bool {
        slot.slow_start_end.is_none_or(|end| {
            let remaining = end.saturating_duration_since(Instant::now());
            remaining.is_zero() || rand::random::<f64>() >= remaining.div_duration_f64(self.slow_start)
        })
    }
}

/// The finalizer of SplitMix64.
fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}
