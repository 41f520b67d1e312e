//! Choosing an instance in a kept view without looking through it.
//!
//! It chooses the same instance as a look at all of them would. Only a chain that begins with one attribute at most is
//! served (`spread` over zones, then over instances; `binpack`; `random`): the buckets with the fewest tasks come first,
//! and in them the instances with the best key of the next strategy. Whom to look at is then a matter of numbers: where
//! many share the best key, the first that will do in the order of the seed is found soon; where few do, they are
//! compared. What is left, such as a constraint that few instances meet, is a look at all on which the task fits.

use crate::candidate::{Candidate, amount};
use crate::filter::admits;
use crate::index::Partition;
use crate::place::own_key;
use crate::ranking::Keys;
use crate::request::Request;
use crate::seed::{Turn, Turns};
use crate::view::View;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::placement::{BinpackField, PlacementStrategy, SpreadField};

/// Instances that are asked in the order of the seed before all are compared: the square root of a large fleet, where
/// both ways cost about the same.
const PROBES_MAX: usize = 128;

/// Instances with the same key that are compared one by one, before the order of the seed is tried.
const EQUALS_MAX: usize = 64;

/// Tasks of one batch that are placed this way; more are cheaper to place by one look at all instances.
const TASKS_MAX: u32 = 64;

/// Where the tasks go, as places in the view, each charged. `None` if this is not the way for the request or the view.
pub(crate) fn places(request: &Request, view: &mut View, turns: Turns) -> Option<Vec<usize>> {
    if request.workload.is_some() {
        return None;
    }
    let chain = Chain::of(&request.strategies, turns)?;
    let (partition, candidates, _) = view.partition(chain.attribute, &request.member_of)?;
    let is_split_finely = partition.len() > 1 && partition.len() * 8 > candidates.len();
    if request.count > TASKS_MAX || is_split_finely {
        return None;
    }
    let mut places = Vec::new();
    let mut charged: BTreeMap<usize, u32> = BTreeMap::new();
    while places.len() < request.count as usize {
        let (partition, candidates, memberships) = view.partition(chain.attribute, &request.member_of)?;
        let members = memberships.of(&request.member_of);
        let search =
            Search { request, candidates, partition, members, chain: &chain, turns, charged: &charged };
        let Some(at) = search.best() else { break };
        view.charge(at, request);
        *charged.entry(at).or_default() += 1;
        places.push(at);
    }
    Some(places)
}

/// A chain of strategies taken apart.
struct Chain<'a> {
    /// `spread` over this attribute comes first.
    attribute: Option<&'a str>,
    /// Then what an instance has of itself.
    first: Option<&'a PlacementStrategy>,
    /// How instances that are equal so far are told apart, if by nothing but an order.
    order: Option<Turn>,
}

impl<'a> Chain<'a> {
    fn of(strategies: &'a [PlacementStrategy], turns: Turns) -> Option<Self> {
        use PlacementStrategy::{Binpack, Random, Spread};
        let (attribute, rest) = match strategies {
            [Spread(SpreadField::Attribute(name)), rest @ ..] => (Some(name.as_str()), rest),
            rest => (None, rest),
        };
        if rest.iter().any(|each| matches!(each, Spread(SpreadField::Attribute(_)))) {
            return None;
        }
        let (first, rest) = match rest {
            [first @ (Binpack(_) | Spread(SpreadField::Instance)), rest @ ..] => (Some(first), rest),
            rest => (None, rest),
        };
        let order = match rest {
            [] => Some(turns.ties),
            [Random, ..] => Some(turns.first_draw),
            [Binpack(_) | Spread(_), ..] => None,
        };
        Some(Self { attribute, first, order })
    }
}

struct Search<'a> {
    request: &'a Request,
    candidates: &'a [Candidate],
    partition: &'a Partition,
    /// For each expression whose answers are known, which places meet it.
    members: Vec<&'a [bool]>,
    chain: &'a Chain<'a>,
    turns: Turns,
    /// Tasks of this batch, per place.
    charged: &'a BTreeMap<usize, u32>,
}

impl Search<'_> {
    /// The best instance for the next task.
    fn best(&self) -> Option<usize> {
        let mut buckets = self.partition.tasks(&self.request.group);
        buckets.sort_unstable();
        let fresh = buckets.chunk_by(|a, b| a.0 == b.0).find_map(|equal| self.best_of(equal));
        // The few that have a task of this batch already are compared with the best of the others.
        let charged = self.charged.keys().copied().filter(|at| admits(self.request, &self.candidates[*at]));
        charged.chain(fresh).min_by_key(|at| self.key(*at))
    }

    /// The best instance without a task of this batch in buckets that are equally good.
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

    /// Of the instances with the least left that still fits, the first in order.
    fn fullest(&self, buckets: &[(u64, usize)], field: BinpackField) -> Option<usize> {
        let wanted = amount(field, self.request.resources);
        let least = buckets.iter().filter_map(|bucket| {
            let first = self.fitting(bucket, field, wanted).find(|at| self.is_fresh(*at))?;
            Some(amount(field, self.candidates[first].free))
        });
        let least = least.min()?;
        let is_least = |at: &usize| amount(field, self.candidates[*at].free) == least;
        let equals = || {
            let equals = |bucket| self.fitting(bucket, field, least).take_while(is_least);
            buckets.iter().flat_map(equals).filter(|at| self.is_fresh(*at))
        };
        let are_few = equals().nth(EQUALS_MAX).is_none();
        let first = || self.first_in_order(buckets, |candidate| amount(field, candidate.free) == least);
        if are_few { None } else { first() }.or_else(|| equals().min_by_key(|at| self.key(*at)))
    }

    /// The first in order of those that are as good as any can be, else the best of all.
    fn emptiest(&self, buckets: &[(u64, usize)], is_best: impl Fn(&Candidate) -> bool) -> Option<usize> {
        let fitting = || buckets.iter().flat_map(|bucket| self.fitting(bucket, BinpackField::Memory, 0));
        // Where nothing fits, asking one after the other would only find that out slowly.
        fitting().find(|at| self.is_member(*at))?;
        self.first_in_order(buckets, is_best)
            .or_else(|| fitting().filter(|at| self.is_fresh(*at)).min_by_key(|at| self.key(*at)))
    }

    fn first_in_order(
        &self,
        buckets: &[(u64, usize)],
        is_best: impl Fn(&Candidate) -> bool,
    ) -> Option<usize> {
        // Buckets of equal counts come in the order of their numbers.
        let is_in =
            |at: usize| buckets.binary_search_by_key(&self.partition.bucket_of(at), |each| each.1).is_ok();
        let mut asked = self.chain.order?.walk().take(PROBES_MAX);
        asked.find(|at| {
            self.is_member(*at) && is_in(*at) && is_best(&self.candidates[*at]) && self.is_fresh(*at)
        })
    }

    /// Open instances of a bucket that have the room, the fullest first.
    fn fitting(&self, bucket: &(u64, usize), field: BinpackField, least: u32) -> impl Iterator<Item = usize> {
        let order = self.partition.order(bucket.1, field);
        order.fitting(self.request.resources, least).map(|item| item.at as usize)
    }

    /// Whether the instance meets all expressions whose answers are known.
    fn is_member(&self, at: usize) -> bool {
        self.members.iter().all(|members| members.get(at).copied().unwrap_or_default())
    }

    /// Whether the instance may take a task and has none of this batch.
    fn is_fresh(&self, at: usize) -> bool {
        let candidate = &self.candidates[at];
        self.is_member(at)
            && candidate.free.covers(self.request.resources)
            && !self.charged.contains_key(&at)
            && admits(self.request, candidate)
    }

    /// As [`crate::ranking::Entry`] is ordered.
    fn key(&self, at: usize) -> (Keys, (u32, u64)) {
        let charged = self.charged.get(&at).copied().unwrap_or_default();
        let mut keys = Keys::default();
        for (key, strategy) in keys.iter_mut().zip(&self.request.strategies) {
            *key = if let PlacementStrategy::Spread(SpreadField::Attribute(_)) = strategy {
                self.partition.tasks_beside(at, &self.request.group)
            } else {
                own_key(strategy, self.request, &self.candidates[at], (at, charged), self.turns)
            };
        }
        (keys, (charged, self.turns.ties.rank(at)))
    }
}
