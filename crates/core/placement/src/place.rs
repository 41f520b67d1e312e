//! Places a batch of tasks on instances.

use alloc::vec::Vec;
use barque_model::InstanceId;
use barque_model::placement::{PlacementStrategy, SpreadField};

use crate::candidate::{Candidate, amount};
use crate::failure::PlacementFailure;
use crate::filter::{admits, check, is_open};
use crate::ranking::{Entry, Keys, Prefer, Ranking};
use crate::request::Request;
use crate::seed::TieBreaker;
use crate::shortlist::{self, Contender};
use crate::view::View;
use crate::{fragmentation, search};

/// The best rank that a penalized instance can have.
const PENALIZED: u32 = u32::MAX - u8::MAX as u32;

/// The result of placing a batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// The placed tasks, in batch order.
    pub placed: Vec<Placed>,
    /// The unplaced tasks. They are always the last of the batch, because all tasks are identical.
    pub unplaced: Option<PlacementFailure>,
}

/// A placed task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placed {
    /// Zero-based position in the batch.
    pub slot: u32,
    /// The selected instance.
    pub instance: InstanceId,
}

/// Places the tasks of a request one by one. Each is charged to the view, so the view can be reused for
/// further requests of the same decision.
///
/// Capacity that stopping tasks are releasing is used last, because a task placed there must wait for them.
#[must_use]
pub fn place(request: &Request, view: &mut View, seed: u64) -> Placement {
    let Some(volumes) = request.volumes.as_ref().filter(|_| request.count > 1) else {
        return place_batch(request, view, seed);
    };

    // The first task decides the home of a new volume, and takes an exclusive one.
    let mut placement = place_batch(&Request { count: 1, ..request.clone() }, view, seed);
    let Some(home) = placement.placed.first().and_then(|first| view.get(first.instance)) else {
        let unplaced = placement.unplaced.map(|failure| PlacementFailure { count: request.count, ..failure });
        return Placement { unplaced, ..placement };
    };

    let volumes = Some(volumes.after_first_task(home.instance.id, &home.instance.name));
    let rest = place_batch(&Request { count: request.count - 1, volumes, ..request.clone() }, view, seed);

    placement.placed.extend(rest.placed.iter().map(|placed| Placed { slot: placed.slot + 1, ..*placed }));
    Placement { unplaced: rest.unplaced, ..placement }
}

fn place_batch(request: &Request, view: &mut View, seed: u64) -> Placement {
    let tie_breaker = TieBreaker::new(view.candidates().len(), seed);
    // The searches do not account for a request's outgoing tasks and penalties.
    let indexed_result = if request.outgoing.is_empty() && request.penalties.is_empty() {
        search::positions(request, view, tie_breaker)
            .or_else(|| fragmentation::positions(request, view, tie_breaker))
    } else {
        None
    };
    let mut positions = match indexed_result {
        Some(positions) => positions,
        None => place_by_ranking(request, view, tie_breaker),
    };
    let remaining = request.count.saturating_sub(u32::try_from(positions.len()).unwrap_or(u32::MAX));
    positions.extend(place_after_stops(request, remaining, view, tie_breaker));
    let mut placement = Placement::default();
    for position in positions {
        let slot = u32::try_from(placement.placed.len()).unwrap_or(u32::MAX);
        placement.placed.push(Placed { slot, instance: view.candidates()[position].instance.id });
    }
    let placed = u32::try_from(placement.placed.len()).unwrap_or(u32::MAX);
    if placed < request.count {
        let reason_for = |candidate: &Candidate| {
            Some((candidate.instance.id, check(request, candidate.eventual()).err()?))
        };
        // Do not reveal Fargate instances that the request cannot use.
        let visible = view.in_order().filter(|candidate| is_open(request, candidate));
        let reasons = visible.filter_map(reason_for).collect();
        placement.unplaced = Some(PlacementFailure {
            count: request.count - placed,
            reasons,
            new_machine: None,
            is_on_pool: false,
        });
    }
    placement
}

/// Places up to `count` tasks on capacity that stopping tasks are releasing, charging each, and returns their
/// positions in the view.
fn place_after_stops(request: &Request, count: u32, view: &mut View, tie_breaker: TieBreaker) -> Vec<usize> {
    let mut releasing = view.candidates().iter().filter_map(|candidate| candidate.after_stops.as_deref());
    if count == 0 || !releasing.any(|candidate| admits(request, candidate)) {
        return Vec::new();
    }
    let positions =
        place_by_ranking(&Request { count, ..request.clone() }, &mut view.eventual(), tie_breaker);
    for position in &positions {
        view.charge(*position, request);
    }
    positions
}

/// Places the tasks by ranking a shortlist or else all instances, charging each, and returns their positions in
/// the view.
fn place_by_ranking(request: &Request, view: &mut View, tie_breaker: TieBreaker) -> Vec<usize> {
    let contenders = shortlist::contenders(request, view, tie_breaker).unwrap_or_else(|| {
        (0..view.candidates().len()).map(|position| Contender { position, unranked_tasks: 0 }).collect()
    });
    view.ranked_count = view.ranked_count.saturating_add(contenders.len());
    let candidates = contenders.iter().map(|contender| &view.candidates()[contender.position]);
    let mut ranking = Ranking::new(&request.strategies, Prefer::Least, candidates);
    let offer = |ranking: &mut Ranking<'_>, view: &View, number: usize, charged: u32| {
        let position = contenders[number].position;
        let candidate = &view.candidates()[position];
        if admits(request, candidate) {
            let entry = entry(request, ranking.strategies(), candidate, (position, charged), tie_breaker);
            ranking.push(Entry { position: number, ..entry });
        }
    };
    for (number, Contender { position, unranked_tasks }) in contenders.iter().enumerate() {
        ranking.count(number, staying(request, &view.candidates()[*position]) + unranked_tasks);
        offer(&mut ranking, view, number, 0);
    }
    let mut positions = Vec::new();
    while positions.len() < request.count as usize {
        let Some(best) = ranking.pop() else { break };
        let position = contenders[best.position].position;
        positions.push(position);
        view.charge(position, request);
        ranking.count(best.position, 1);
        offer(&mut ranking, view, best.position, best.tie.0 + 1);
    }
    positions
}

/// Builds the ranking entry of an instance that has received `charged` tasks of this batch.
fn entry(
    request: &Request,
    strategies: &[PlacementStrategy],
    candidate: &Candidate,
    (position, charged): (usize, u32),
    tie_breaker: TieBreaker,
) -> Entry {
    let mut keys = Keys::default();
    for (key, strategy) in keys.iter_mut().zip(strategies) {
        *key = instance_key(strategy, request, candidate, (position, charged), tie_breaker);
    }
    // Where strategies tie, a batch is placed round-robin: the instance with fewer of its tasks comes first.
    let rank = request.workload.as_ref().map_or(0, |workload| workload.rank(request, candidate));
    let rank = match request.penalties.get(&candidate.instance.id) {
        Some(penalty) => PENALIZED + u32::from(*penalty),
        None => rank.min(PENALIZED - 1),
    };
    Entry { rank, keys, tie: (charged, tie_breaker.ties.rank(position)), position }
}

/// Returns the number of tasks on an instance that `spread` balances.
fn staying(request: &Request, candidate: &Candidate) -> u64 {
    let outgoing = request.outgoing.get(&candidate.instance.id).copied().unwrap_or_default();
    u64::from(candidate.group(&request.group).staying.saturating_sub(outgoing))
}

/// Returns a strategy's key for the instance itself, as opposed to its bucket. Lower is better.
pub(crate) fn instance_key(
    strategy: &PlacementStrategy,
    request: &Request,
    candidate: &Candidate,
    (position, charged): (usize, u32),
    tie_breaker: TieBreaker,
) -> u64 {
    match strategy {
        PlacementStrategy::Binpack(field) => {
            u64::from(amount(*field, candidate.free) - amount(*field, request.resources))
        }
        PlacementStrategy::Spread(SpreadField::Instance) => staying(request, candidate),
        PlacementStrategy::Spread(SpreadField::Attribute(_)) => 0,
        // A new random key after each task keeps a batch from filling one instance after another.
        PlacementStrategy::Random => tie_breaker.random_rank(position, charged),
    }
}
