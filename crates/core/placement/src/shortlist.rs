//! Narrows an indexed view to the instances that a batch can choose, so that ranking them gives the result of
//! a full scan at a cost that depends on the batch rather than on the fleet.
//!
//! An instance's own keys change only when it receives a task. A batch of `k` tasks therefore uses at most the
//! `k` best instances of each bucket. The indexes do not account for outgoing tasks and penalties, so the
//! instances that have either are always included.

use crate::candidate::{Candidate, amount};
use crate::filter::admits;
use crate::index::Partition;
use crate::request::Request;
use crate::search::Chain;
use crate::seed::{Permutation, TieBreaker};
use crate::view::View;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use barque_model::placement::{BinpackField, PlacementStrategy};

/// An instance to rank.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Contender {
    /// Position in the view.
    pub(crate) position: usize,
    /// Tasks of the request's group on the instances of the same bucket that are not ranked. Only one contender
    /// per bucket carries them.
    pub(crate) unranked_tasks: u64,
}

/// Returns the instances to rank, or `None` if the indexes do not apply to the request or the view.
pub(crate) fn contenders(
    request: &Request,
    view: &mut View,
    tie_breaker: TieBreaker,
) -> Option<Vec<Contender>> {
    let chain = Chain::of(&request.strategies, tie_breaker).filter(|_| request.workload.is_none())?;
    let order = chain.order?;
    let exceptions = request.outgoing.keys().chain(request.penalties.keys());
    let listed = exceptions.filter_map(|id| view.position(*id)).collect();
    let (partition, candidates, _) = view.partition(chain.attribute, &[])?;
    if partition.is_fine_grained(candidates.len()) {
        return None;
    }
    let mut shortlist = Shortlist { request, candidates, partition, first: chain.first, listed };
    let mut wanted = alloc::vec![Wanted::default(); partition.len()];
    let mut unranked = alloc::vec![0; partition.len()];
    for (tasks, bucket) in partition.tasks(&request.group) {
        (wanted[bucket], unranked[bucket]) = (shortlist.add_from_index(bucket), tasks);
    }
    shortlist.add_by_probing(order, &mut wanted);
    for position in &shortlist.listed {
        let tasks = &mut unranked[partition.bucket_of(*position)];
        *tasks = tasks.saturating_sub(candidates[*position].group(&request.group).staying.into());
    }
    let contender = |position| Contender {
        position,
        unranked_tasks: core::mem::take(&mut unranked[partition.bucket_of(position)]),
    };
    Some(shortlist.listed.into_iter().map(contender).collect())
}

/// The instances that a bucket still needs: the first `count`, in tie-break order, whose first key is `key`.
#[derive(Debug, Clone, Copy, Default)]
struct Wanted {
    count: usize,
    key: u32,
}

struct Shortlist<'a> {
    request: &'a Request,
    candidates: &'a [Candidate],
    partition: &'a Partition,
    /// The first strategy with a per-instance key.
    first: Option<&'a PlacementStrategy>,
    listed: BTreeSet<usize>,
}

impl Shortlist<'_> {
    /// Adds the bucket's instances that the index orders, and returns what is left to find by probing.
    fn add_from_index(&mut self, bucket: usize) -> Wanted {
        let count = self.request.count as usize;
        let Some(PlacementStrategy::Binpack(field)) = self.first else {
            let order = self.partition.order(bucket, BinpackField::Memory);
            let has_room = order.fitting(self.request.resources, 0).next().is_some();
            return Wanted { count: if has_room { count } else { 0 }, key: 0 };
        };
        let fitting = self.partition.order(bucket, *field).fitting(self.request.resources, 0);
        let mut feasible = fitting.filter(|item| self.is_unlisted_and_feasible(item.position as usize));
        let mut fullest: Vec<_> = feasible.by_ref().take(count).collect();
        let key = fullest.last().map_or(0, |item| item.amount);
        // With this many ties, listing them and probing for `count` of them cost the same.
        let ties_max = count.saturating_mul(self.candidates.len()).isqrt();
        let ties: Vec<_> = feasible.take_while(|item| item.amount == key).take(ties_max + 1).collect();
        let has_few_ties = ties.len() <= ties_max;
        fullest.retain(|item| has_few_ties || item.amount < key);
        let ties = ties.into_iter().filter(|_| has_few_ties);
        self.listed.extend(fullest.into_iter().chain(ties).map(|item| item.position as usize));
        Wanted { count: if has_few_ties { 0 } else { count }, key }
    }

    /// Adds instances in tie-break order until each bucket has what it wants. Instances with a worse key are
    /// added on the way, because a bucket may have too few with the best.
    fn add_by_probing(&mut self, order: Permutation, wanted: &mut [Wanted]) {
        let mut missing = wanted.iter().fold(0_usize, |sum, bucket| sum.saturating_add(bucket.count));
        let mut positions = order.positions();
        while missing > 0
            && let Some(position) = positions.next()
        {
            let wanted = &mut wanted[self.partition.bucket_of(position)];
            if wanted.count == 0 || !self.is_unlisted_and_feasible(position) {
                continue;
            }
            self.listed.insert(position);
            if self.first_key(&self.candidates[position]) == wanted.key {
                wanted.count -= 1;
                missing -= 1;
            }
        }
    }

    fn first_key(&self, candidate: &Candidate) -> u32 {
        match self.first {
            Some(PlacementStrategy::Binpack(field)) => amount(*field, candidate.free),
            Some(PlacementStrategy::Spread(_)) => candidate.group(&self.request.group).staying,
            Some(PlacementStrategy::Random) | None => 0,
        }
    }

    fn is_unlisted_and_feasible(&self, position: usize) -> bool {
        !self.listed.contains(&position) && admits(self.request, &self.candidates[position])
    }
}
