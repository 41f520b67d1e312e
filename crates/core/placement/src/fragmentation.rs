//! Keeps GPUs usable with fragmentation gradient descent (Weng et al., "Beware of Fragmentation", USENIX ATC
//! 2023).
//!
//! An instance's free GPU capacity is a fragment for any kind of task that cannot use it, because CPU or
//! memory is exhausted or no single GPU has enough left. A task is placed where the fragments, weighted by
//! the frequency of each kind, grow least. Differences below one step are ties, which go to the instance that
//! is fullest afterwards.

use crate::filter::admits;
use crate::request::Request;
use crate::seed::TieBreaker;
use crate::view::View;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Places the tasks by fragmentation rank, charging each, and returns their positions in the view. Returns
/// `None` if this method does not apply to the request or the view.
pub(crate) fn positions(request: &Request, view: &mut View, tie_breaker: TieBreaker) -> Option<Vec<usize>> {
    let workload = request.workload.as_ref().filter(|_| request.strategies.is_empty())?;
    let mut positions = Vec::new();
    let mut charged: BTreeMap<usize, u32> = BTreeMap::new();
    while positions.len() < request.count as usize {
        let (ranks, candidates) = view.ranks()?;
        let ranks = ranks.for_request(workload, request, candidates.len());
        let mut best: Option<((u32, u32, u64), usize)> = None;
        for (position, candidate) in candidates.iter().enumerate() {
            if !candidate.free.covers(request.resources) {
                continue;
            }
            let rank = *ranks[position].get_or_insert_with(|| {
                match candidate.devices.first_shortage(&request.devices) {
                    None => workload.rank(request, candidate),
                    Some(_) => u32::MAX,
                }
            });
            let key =
                (rank, charged.get(&position).copied().unwrap_or_default(), tie_breaker.ties.rank(position));
            let is_better = best.is_none_or(|(best, _)| key < best);
            if rank < u32::MAX && is_better && admits(request, candidate) {
                best = Some((key, position));
            }
        }
        let Some((_, position)) = best else { break };
        view.charge(position, request);
        *charged.entry(position).or_default() += 1;
        positions.push(position);
    }
    Some(positions)
}
