//! Keeping GPUs usable: fragmentation gradient descent (Weng et al., "Beware of Fragmentation", USENIX ATC 2023).
//!
//! What is free of the GPUs of an instance is a fragment for a kind of task that cannot use it: because CPU or memory are
//! gone, or because no single GPU has enough left. A task goes where the fragments, weighed by how often each kind of task
//! comes, grow the least. Differences below a step are no differences: there the instance is taken that is fullest
//! afterwards.

use crate::filter::admits;
use crate::request::Request;
use crate::seed::Turns;
use crate::view::View;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Where the tasks go, as places in the view, each charged. `None` if this is not the way for the request or the view.
pub(crate) fn places(request: &Request, view: &mut View, turns: Turns) -> Option<Vec<usize>> {
    let workload = request.workload.as_ref().filter(|_| request.strategies.is_empty())?;
    let mut places = Vec::new();
    let mut charged: BTreeMap<usize, u32> = BTreeMap::new();
    while places.len() < request.count as usize {
        let (ranks, candidates) = view.ranks()?;
        let ranks = ranks.of(workload, request, candidates.len());
        let mut best: Option<((u32, u32, u64), usize)> = None;
        for (at, candidate) in candidates.iter().enumerate() {
            if !candidate.free.covers(request.resources) {
                continue;
            }
            let rank = *ranks[at].get_or_insert_with(|| match candidate.devices.lacks(&request.devices) {
                None => workload.rank(request, candidate),
                Some(_) => u32::MAX,
            });
            let key = (rank, charged.get(&at).copied().unwrap_or_default(), turns.ties.rank(at));
            let is_better = best.is_none_or(|(best, _)| key < best);
            if rank < u32::MAX && is_better && admits(request, candidate) {
                best = Some((key, at));
            }
        }
        let Some((_, at)) = best else { break };
        view.charge(at, request);
        *charged.entry(at).or_default() += 1;
        places.push(at);
    }
    Some(places)
}
