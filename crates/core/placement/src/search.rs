//! Selects an instance in an indexed view without scanning it.
//!
//! The result equals that of a full scan. Only strategy chains with at most one attribute, in first place,
//! are supported (`spread` over zones, then over instances; `binpack`; `random`). Buckets with the fewest
//! tasks come first, and within them the instances with the best key of the next strategy. If many instances
//! share the best key, probing in seeded order soon finds a feasible one; if few do, they are compared
//! directly. Otherwise, as with a constraint that few instances meet, the search scans all instances with
//! enough free resources.

use crate::candidate::{Candidate, amount};
use crate::filter::admits;
use crate::index::Partition;
use crate::place::instance_key;
use crate::ranking::Keys;
use crate::request::Request;
use crate::seed::{Permutation, TieBreaker};
use crate::view::View;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::placement::{BinpackField, PlacementStrategy, SpreadField};

/// Number of instances probed in seeded order before all are compared: about the square root of a large
/// fleet, where both methods cost the same.
const PROBES_MAX: usize = 128;

/// Maximum number of tied instances that are compared directly instead of probing in seeded order.
const TIES_MAX: usize = 64;

/// Maximum batch size for the indexed search; larger batches are cheaper with a shortlist.
const TASKS_MAX: u32 = 64;

/// Places the tasks using the indexes, charging each, and returns their positions in the view. Returns `None`
/// if this method does not apply to the request or the view.
pub(crate) fn positions(request: &Request, view: &mut View, tie_breaker: TieBreaker) -> Option<Vec<usize>> {
    if request.workload.is_some() {
        return None;
    }
    let chain = Chain::of(&request.strategies, tie_breaker)?;
    let (partition, candidates, _) = view.partition(chain.attribute, &request.member_of)?;
    if request.count > TASKS_MAX || partition.is_fine_grained(candidates.len()) {
        return None;
    }
    let mut positions = Vec::new();
    let mut charged: BTreeMap<usize, u32> = BTreeMap::new();
    while positions.len() < request.count as usize {
        let (partition, candidates, memberships) = view.partition(chain.attribute, &request.member_of)?;
        let members = memberships.lookup(&request.member_of);
        let search =
            Search { request, candidates, partition, members, chain: &chain, tie_breaker, charged: &charged };
        let Some(position) = search.best() else { break };
        view.charge(position, request);
        *charged.entry(position).or_default() += 1;
        positions.push(position);
    }
    Some(positions)
}

/// A chain of strategies, split into the parts that the search handles.
pub(crate) struct Chain<'a> {
    /// The attribute of a leading `spread` strategy.
    pub(crate) attribute: Option<&'a str>,
    /// The first strategy with a per-instance key.
    pub(crate) first: Option<&'a PlacementStrategy>,
    /// The permutation that breaks the remaining ties, if no further strategy does.
    pub(crate) order: Option<Permutation>,
}

impl<'a> Chain<'a> {
    pub(crate) fn of(strategies: &'a [PlacementStrategy], tie_breaker: TieBreaker) -> Option<Self> {
        use PlacementStrategy::{Binpack, Random, Spread};
        let (attribute, rest) = match strategies {
            [Spread(SpreadField::Attribute(name)), rest @ ..] => (Some(name.as_str()), rest),
            rest => (None, rest),
        };
        if rest.iter().any(|item| matches!(item, Spread(SpreadField::Attribute(_)))) {
            return None;
        }
        let (first, rest) = match rest {
            [first @ (Binpack(_) | Spread(SpreadField::Instance)), rest @ ..] => (Some(first), rest),
            rest => (None, rest),
        };
        let order = match rest {
            [] => Some(tie_breaker.ties),
            [Random, ..] => Some(tie_breaker.first_draw),
            [Binpack(_) | Spread(_), ..] => None,
        };
        Some(Self { attribute, first, order })
    }
}

struct Search<'a> {
    request: &'a Request,
    candidates: &'a [Candidate],
    partition: &'a Partition,
    /// For each cached expression, whether each position matches.
    members: Vec<&'a [bool]>,
    chain: &'a Chain<'a>,
    tie_breaker: TieBreaker,
    /// Number of this batch's tasks at each position.
    charged: &'a BTreeMap<usize, u32>,
}

impl Search<'_> {
    /// Returns the best instance for the next task.
    fn best(&self) -> Option<usize> {
        let mut buckets = self.partition.tasks(&self.request.group);
        buckets.sort_unstable();
        let best_uncharged = buckets.chunk_by(|a, b| a.0 == b.0).find_map(|equal| self.best_of(equal));
        // Compare the few instances that already have a task of this batch with the best of the others.
        let charged =
            self.charged.keys().copied().filter(|position| admits(self.request, &self.candidates[*position]));
        charged.chain(best_uncharged).min_by_key(|position| self.key(*position))
    }

    /// Returns the best instance without a task of this batch among equally good buckets.
    fn best_of(&self, buckets: &[(u64, usize)]) -> Option<usize> {
        match self.chain.first {
            Some(PlacementStrategy::Binpack(field)) => self.fullest(buckets, *field),
            Some(PlacementStrategy::Spread(_)) => {
                let group = &self.request.group;
                let fewest = buckets.iter().map(|(_, bucket)| self.partition.fewest(*bucket, group)).min()?;
                self.emptiest(buckets, |candidate| candidate.group(group).staying == fewest)
            }
            Some(PlacementStrategy::Random) | None => self.emptiest(buckets, |_| true),
        }
    }

    /// Returns the first, in tie-break order, of the feasible instances with the least free resource.
    fn fullest(&self, buckets: &[(u64, usize)], field: BinpackField) -> Option<usize> {
        let required = amount(field, self.request.resources);
        let min_free = buckets.iter().filter_map(|bucket| {
            let first = self
                .fitting(bucket, field, required)
                .find(|position| self.is_uncharged_and_feasible(*position))?;
            Some(amount(field, self.candidates[first].free))
        });
        let min_free = min_free.min()?;
        let is_least = |position: &usize| amount(field, self.candidates[*position].free) == min_free;
        let ties = || {
            let ties = |bucket| self.fitting(bucket, field, min_free).take_while(is_least);
            buckets.iter().flat_map(ties).filter(|position| self.is_uncharged_and_feasible(*position))
        };
        let has_few_ties = ties().nth(TIES_MAX).is_none();
        let first = || self.first_in_order(buckets, |candidate| amount(field, candidate.free) == min_free);
        if has_few_ties { None } else { first() }
            .or_else(|| ties().min_by_key(|position| self.key(*position)))
    }

    /// Returns the first instance in seeded order that has the best possible key, or else the best of all.
    fn emptiest(&self, buckets: &[(u64, usize)], is_best: impl Fn(&Candidate) -> bool) -> Option<usize> {
        let fitting = || buckets.iter().flat_map(|bucket| self.fitting(bucket, BinpackField::Memory, 0));
        // Probing would be a slow way to find out that nothing fits.
        fitting().find(|position| self.is_member(*position))?;
        self.first_in_order(buckets, is_best).or_else(|| {
            fitting()
                .filter(|position| self.is_uncharged_and_feasible(*position))
                .min_by_key(|position| self.key(*position))
        })
    }

    fn first_in_order(
        &self,
        buckets: &[(u64, usize)],
        is_best: impl Fn(&Candidate) -> bool,
    ) -> Option<usize> {
        // Buckets with equal counts are sorted by bucket number.
        let is_in_buckets = |position: usize| {
            buckets.binary_search_by_key(&self.partition.bucket_of(position), |item| item.1).is_ok()
        };
        let mut probes = self.chain.order?.positions().take(PROBES_MAX);
        probes.find(|position| {
            self.is_member(*position)
                && is_in_buckets(*position)
                && is_best(&self.candidates[*position])
                && self.is_uncharged_and_feasible(*position)
        })
    }

    /// Returns the open instances of a bucket that have enough free resources, fullest first.
    fn fitting(
        &self,
        bucket: &(u64, usize),
        field: BinpackField,
        min_free: u32,
    ) -> impl Iterator<Item = usize> {
        let order = self.partition.order(bucket.1, field);
        order.fitting(self.request.resources, min_free).map(|item| item.position as usize)
    }

    /// Returns whether the instance matches all cached expressions.
    fn is_member(&self, position: usize) -> bool {
        self.members.iter().all(|members| members.get(position).copied().unwrap_or_default())
    }

    /// Returns whether the instance can accept a task and has none of this batch.
    fn is_uncharged_and_feasible(&self, position: usize) -> bool {
        let candidate = &self.candidates[position];
        self.is_member(position)
            && candidate.free.covers(self.request.resources)
            && !self.charged.contains_key(&position)
            && admits(self.request, candidate)
    }

    /// Returns the sort key, in the same order as [`crate::ranking::Entry`].
    fn key(&self, position: usize) -> (Keys, (u32, u64)) {
        let charged = self.charged.get(&position).copied().unwrap_or_default();
        let mut keys = Keys::default();
        for (key, strategy) in keys.iter_mut().zip(&self.request.strategies) {
            *key = if let PlacementStrategy::Spread(SpreadField::Attribute(_)) = strategy {
                self.partition.tasks_in_bucket_of(position, &self.request.group)
            } else {
                instance_key(
                    strategy,
                    self.request,
                    &self.candidates[position],
                    (position, charged),
                    self.tie_breaker,
                )
            };
        }
        (keys, (charged, self.tie_breaker.ties.rank(position)))
    }
}
