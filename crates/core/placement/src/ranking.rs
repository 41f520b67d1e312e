//! The order of instances under a chain of strategies.
//!
//! Instances that share the values of all attributes spread over (the same zone, say) form a bucket. What a strategy
//! looks at is either the same for a whole bucket (tasks in its zone) or the instance's own (free memory, tasks on it).
//! So the order inside a bucket depends on the instance's own keys only and is kept in a heap; the best instance of all
//! is the best of the buckets' heads. Placing a task changes the keys of one instance and the count of one value per
//! spread attribute: one heap operation, and a look at the head of each bucket.

use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::vec::Vec;
use barque_model::limits::PLACEMENT_STRATEGIES_MAX;
use barque_model::placement::{PlacementStrategy, SpreadField};
use core::cmp::Reverse;

use crate::candidate::Candidate;

/// One key per strategy, the smaller the better. Positions of strategies over attributes stay 0: their keys are the
/// bucket's.
pub(crate) type Keys = [u64; PLACEMENT_STRATEGIES_MAX];

/// Which value of its attribute an instance has, per strategy over an attribute.
type Values = [usize; PLACEMENT_STRATEGIES_MAX];

/// An instance in the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// Goes before all strategies.
    pub(crate) rank: u32,
    /// Its own keys.
    pub(crate) keys: Keys,
    /// Decides where the strategies do not.
    pub(crate) tie: (u32, u64),
    /// Its place in the view.
    pub(crate) at: usize,
}

/// Which end of a count is the better one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prefer {
    /// Fewer tasks, less left: where to start.
    Least,
    /// More tasks, more left: where to stop.
    Most,
}

impl Prefer {
    /// Turns an amount into a key of which the smaller is the better.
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

/// The order itself.
#[derive(Debug)]
pub(crate) struct Ranking<'a> {
    strategies: &'a [PlacementStrategy],
    prefer: Prefer,
    /// Per strategy and value, the tasks counted.
    counts: Vec<Vec<u64>>,
    /// The values of each instance of the view.
    values: Vec<Values>,
    buckets: Vec<Bucket>,
    bucket_of: BTreeMap<Values, usize>,
}

impl<'a> Ranking<'a> {
    /// An order over nobody yet; it numbers the values of the attributes, and their counts start at 0.
    pub(crate) fn new(strategies: &'a [PlacementStrategy], prefer: Prefer, candidates: &[Candidate]) -> Self {
        let strategies = strategies.get(..PLACEMENT_STRATEGIES_MAX).unwrap_or(strategies);
        let mut values: Vec<Values> = candidates.iter().map(|_| Values::default()).collect();
        let mut counts: Vec<Vec<u64>> = strategies.iter().map(|_| Vec::from([0])).collect();
        for (level, strategy) in strategies.iter().enumerate() {
            let PlacementStrategy::Spread(SpreadField::Attribute(name)) = strategy else { continue };
            // An absent attribute is a value of its own.
            let mut numbers: BTreeMap<Option<&str>, usize> = BTreeMap::new();
            for (candidate, values) in candidates.iter().zip(&mut values) {
                let next = numbers.len();
                values[level] = *numbers.entry(candidate.instance.attribute(name)).or_insert(next);
            }
            counts[level].resize(numbers.len().max(1), 0);
        }
        Self { strategies, prefer, counts, values, buckets: Vec::new(), bucket_of: BTreeMap::new() }
    }

    /// The strategies in force.
    pub(crate) fn strategies(&self) -> &'a [PlacementStrategy] {
        self.strategies
    }

    /// Adds tasks to the counts of the values that the instance has.
    pub(crate) fn count(&mut self, at: usize, tasks: u64) {
        for (level, value) in self.values[at].iter().enumerate().take(self.strategies.len()) {
            if let Some(count) = self.counts[level].get_mut(*value) {
                *count += tasks;
            }
        }
    }

    /// Takes one task from the counts of the values that the instance has.
    pub(crate) fn uncount(&mut self, at: usize) {
        for (level, value) in self.values[at].iter().enumerate().take(self.strategies.len()) {
            if let Some(count) = self.counts[level].get_mut(*value) {
                *count = count.saturating_sub(1);
            }
        }
    }

    /// Puts an instance into the order.
    pub(crate) fn push(&mut self, entry: Entry) {
        let values = self.values[entry.at];
        let next = self.buckets.len();
        let bucket = *self.bucket_of.entry(values).or_insert(next);
        if bucket == next {
            self.buckets.push(Bucket { values, heap: BinaryHeap::new() });
        }
        self.buckets[bucket].heap.push(Reverse(entry));
    }

    /// Takes the best instance out of the order.
    pub(crate) fn pop(&mut self) -> Option<Entry> {
        let heads = self.buckets.iter().enumerate();
        let heads =
            heads.filter_map(|(number, bucket)| bucket.heap.peek().map(|head| (number, bucket, head.0)));
        let (best, ..) =
            heads.min_by_key(|(_, bucket, head)| (head.rank, self.whole(bucket, head), head.tie, head.at))?;
        self.buckets[best].heap.pop().map(|entry| entry.0)
    }

    /// The keys of a head with those of its bucket filled in.
    fn whole(&self, bucket: &Bucket, head: &Entry) -> Keys {
        let mut keys = head.keys;
        for (level, strategy) in self.strategies.iter().enumerate() {
            if matches!(strategy, PlacementStrategy::Spread(SpreadField::Attribute(_))) {
                keys[level] = self.prefer.key(self.counts[level][bucket.values[level]]);
            }
        }
        keys
    }
}
