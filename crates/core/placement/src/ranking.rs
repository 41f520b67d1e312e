//! Orders instances by a chain of strategies.
//!
//! Instances with the same values for all spread attributes (such as the same zone) form a bucket. A
//! strategy's key is either shared by the bucket (tasks in the zone) or specific to the instance (free
//! memory, tasks on it). The order within a bucket therefore depends only on instance keys and is kept in a
//! heap, and the best instance is the best of the buckets' heads. Placing a task changes one instance's keys
//! and one count per spread attribute, which costs one heap operation and a comparison of the bucket heads.

use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::vec::Vec;
use barque_model::limits::PLACEMENT_STRATEGIES_MAX;
use barque_model::placement::{PlacementStrategy, SpreadField};
use core::cmp::Reverse;

use crate::candidate::Candidate;

/// One key per strategy; lower is better. Keys of attribute strategies stay 0, because they belong to the
/// bucket.
pub(crate) type Keys = [u64; PLACEMENT_STRATEGIES_MAX];

/// For each attribute strategy, the index of the instance's attribute value.
type Values = [usize; PLACEMENT_STRATEGIES_MAX];

/// An instance in the ranking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// Takes precedence over all strategies.
    pub(crate) rank: u32,
    /// The instance's own keys.
    pub(crate) keys: Keys,
    /// Breaks ties between equal keys.
    pub(crate) tie: (u32, u64),
    /// Position among the ranked instances.
    pub(crate) position: usize,
}

/// Whether lower or higher amounts are preferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prefer {
    /// Fewer tasks or fewer free resources; used for placement.
    Least,
    /// More tasks or more free resources; used for scale-in.
    Most,
}

impl Prefer {
    /// Converts an amount to a key where lower is better.
    pub(crate) const fn key(self, amount: u64) -> u64 {
        match self {
            Self::Least => amount,
            Self::Most => u64::MAX - amount,
        }
    }
}

#[derive(Debug, Default)]
struct Bucket {
    values: Values,
    heap: BinaryHeap<Reverse<Entry>>,
}

/// A priority queue of instances.
#[derive(Debug)]
pub(crate) struct Ranking<'a> {
    strategies: &'a [PlacementStrategy],
    prefer: Prefer,
    /// Task counts per strategy and attribute value.
    counts: Vec<Vec<u64>>,
    /// The attribute values of each ranked instance.
    values: Vec<Values>,
    buckets: Vec<Bucket>,
    bucket_of: BTreeMap<Values, usize>,
}

impl<'a> Ranking<'a> {
    /// Creates an empty ranking, numbering the attribute values with all counts at 0.
    pub(crate) fn new<'c>(
        strategies: &'a [PlacementStrategy],
        prefer: Prefer,
        candidates: impl Iterator<Item = &'c Candidate> + Clone,
    ) -> Self {
        let strategies = strategies.get(..PLACEMENT_STRATEGIES_MAX).unwrap_or(strategies);
        let mut values: Vec<Values> = candidates.clone().map(|_| Values::default()).collect();
        let mut counts: Vec<Vec<u64>> = strategies.iter().map(|_| Vec::from([0])).collect();
        for (level, strategy) in strategies.iter().enumerate() {
            let PlacementStrategy::Spread(SpreadField::Attribute(name)) = strategy else { continue };
            // An absent attribute counts as a separate value.
            let mut numbers: BTreeMap<Option<&str>, usize> = BTreeMap::new();
            for (candidate, values) in candidates.clone().zip(&mut values) {
                let next = numbers.len();
                values[level] = *numbers.entry(candidate.instance.attribute(name)).or_insert(next);
            }
            counts[level].resize(numbers.len().max(1), 0);
        }
        Self { strategies, prefer, counts, values, buckets: Vec::new(), bucket_of: BTreeMap::new() }
    }

    /// Returns the effective strategies.
    pub(crate) fn strategies(&self) -> &'a [PlacementStrategy] {
        self.strategies
    }

    /// Adds tasks to the counts of the instance's attribute values.
    pub(crate) fn count(&mut self, position: usize, tasks: u64) {
        for (level, value) in self.values[position].iter().enumerate().take(self.strategies.len()) {
            if let Some(count) = self.counts[level].get_mut(*value) {
                *count += tasks;
            }
        }
    }

    /// Subtracts one task from the counts of the instance's attribute values.
    pub(crate) fn uncount(&mut self, position: usize) {
        for (level, value) in self.values[position].iter().enumerate().take(self.strategies.len()) {
            if let Some(count) = self.counts[level].get_mut(*value) {
                *count = count.saturating_sub(1);
            }
        }
    }

    /// Inserts an instance.
    pub(crate) fn push(&mut self, entry: Entry) {
        let values = self.values[entry.position];
        let next = self.buckets.len();
        let bucket = *self.bucket_of.entry(values).or_insert(next);
        if bucket == next {
            self.buckets.push(Bucket { values, heap: BinaryHeap::new() });
        }
        self.buckets[bucket].heap.push(Reverse(entry));
    }

    /// Removes and returns the best instance.
    pub(crate) fn pop(&mut self) -> Option<Entry> {
        let heads = self.buckets.iter().enumerate();
        let heads =
            heads.filter_map(|(number, bucket)| bucket.heap.peek().map(|head| (number, bucket, head.0)));
        let (best, ..) = heads.min_by_key(|(_, bucket, head)| {
            (head.rank, self.full_keys(bucket, head), head.tie, head.position)
        })?;
        self.buckets[best].heap.pop().map(|entry| entry.0)
    }

    /// Returns the keys of a bucket's head, with the bucket's keys filled in.
    fn full_keys(&self, bucket: &Bucket, head: &Entry) -> Keys {
        let mut keys = head.keys;
        for (level, strategy) in self.strategies.iter().enumerate() {
            if matches!(strategy, PlacementStrategy::Spread(SpreadField::Attribute(_))) {
                keys[level] = self.prefer.key(self.counts[level][bucket.values[level]]);
            }
        }
        keys
    }
}
