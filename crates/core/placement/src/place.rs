//! Putting a batch of tasks on instances.

use alloc::vec::Vec;
use barque_model::InstanceId;
use barque_model::placement::{PlacementStrategy, SpreadField};

use crate::candidate::{Candidate, amount};
use crate::filter::{admits, check, is_open};
use crate::ranking::{Entry, Keys, Prefer, Ranking};
use crate::request::Request;
use crate::seed::Turns;
use crate::verdict::Refusal;
use crate::view::View;
use crate::{fragmentation, search};

/// The best rank of an instance with a penalty.
const PENALIZED: u32 = u32::MAX - u8::MAX as u32;

/// What became of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// The tasks that found a place, in the order of the batch.
    pub placed: Vec<Placed>,
    /// The others, always the last of the batch, as all are alike.
    pub refused: Option<Refusal>,
}

/// A task that found a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placed {
    /// Its number in the batch, from 0.
    pub slot: u32,
    /// Where it goes.
    pub instance: InstanceId,
}

/// Places the tasks of a request one after the other. Each is charged to the view, so that the view is ready for the
/// next request of the same decision.
#[must_use]
pub fn place(request: &Request, view: &mut View, seed: u64) -> Placement {
    let turns = Turns::new(view.candidates().len(), seed);
    // The indexes of a view know nothing of one request's outgoing tasks and penalties.
    let quick = if request.outgoing.is_empty() && request.penalties.is_empty() {
        search::places(request, view, turns).or_else(|| fragmentation::places(request, view, turns))
    } else {
        None
    };
    let places = match quick {
        Some(places) => places,
        None => places_by_scan(request, view, turns),
    };
    let mut placement = Placement::default();
    for at in places {
        let slot = u32::try_from(placement.placed.len()).unwrap_or(u32::MAX);
        placement.placed.push(Placed { slot, instance: view.candidates()[at].instance.id });
    }
    let placed = u32::try_from(placement.placed.len()).unwrap_or(u32::MAX);
    if placed < request.count {
        let verdict = |candidate: &Candidate| Some((candidate.instance.id, check(request, candidate).err()?));
        // Callers know nothing of instances that are closed to them.
        let known = view.in_order().filter(|candidate| is_open(request, candidate));
        let verdicts = known.filter_map(verdict).collect();
        placement.refused = Some(Refusal { count: request.count - placed, verdicts });
    }
    placement
}

/// Where the tasks go, as places in the view, each charged: by one look at all instances.
fn places_by_scan(request: &Request, view: &mut View, turns: Turns) -> Vec<usize> {
    let mut ranking = Ranking::new(&request.strategies, Prefer::Least, view.candidates());
    for (at, candidate) in view.candidates().iter().enumerate() {
        ranking.count(at, staying(request, candidate));
        if admits(request, candidate) {
            ranking.push(entry(request, ranking.strategies(), candidate, (at, 0), turns));
        }
    }
    let mut places = Vec::new();
    while places.len() < request.count as usize {
        let Some(best) = ranking.pop() else { break };
        places.push(best.at);
        view.charge(best.at, request);
        ranking.count(best.at, 1);
        let candidate = &view.candidates()[best.at];
        if admits(request, candidate) {
            let charged = best.tie.0 + 1;
            ranking.push(entry(request, ranking.strategies(), candidate, (best.at, charged), turns));
        }
    }
    places
}

/// An instance in the order, after `charged` tasks of this batch.
fn entry(
    request: &Request,
    strategies: &[PlacementStrategy],
    candidate: &Candidate,
    (at, charged): (usize, u32),
    turns: Turns,
) -> Entry {
    let mut keys = Keys::default();
    for (key, strategy) in keys.iter_mut().zip(strategies) {
        *key = own_key(strategy, request, candidate, (at, charged), turns);
    }
    // Where strategies leave a choice, a batch goes round: the instance with fewer tasks of it comes first.
    let rank = request.workload.as_ref().map_or(0, |workload| workload.rank(request, candidate));
    let rank = match request.penalties.get(&candidate.instance.id) {
        Some(penalty) => PENALIZED + u32::from(*penalty),
        None => rank.min(PENALIZED - 1),
    };
    Entry { rank, keys, tie: (charged, turns.ties.rank(at)), at }
}

/// The tasks on an instance that `spread` balances.
fn staying(request: &Request, candidate: &Candidate) -> u64 {
    let outgoing = request.outgoing.get(&candidate.instance.id).copied().unwrap_or_default();
    u64::from(candidate.group(&request.group).staying.saturating_sub(outgoing))
}

/// What a strategy sees in an instance itself, the smaller the better.
pub(crate) fn own_key(
    strategy: &PlacementStrategy,
    request: &Request,
    candidate: &Candidate,
    (at, charged): (usize, u32),
    turns: Turns,
) -> u64 {
    match strategy {
        PlacementStrategy::Binpack(field) => {
            u64::from(amount(*field, candidate.free) - amount(*field, request.resources))
        }
        PlacementStrategy::Spread(SpreadField::Instance) => staying(request, candidate),
        PlacementStrategy::Spread(SpreadField::Attribute(_)) => 0,
        // A new draw after each task, so that a batch does not fill one instance after the other.
        PlacementStrategy::Random => turns.drawn(at, charged),
    }
}
