//! Distributes tasks over the providers of a capacity provider strategy.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::CapacityProviderName;
use barque_model::capacity_provider::StrategyItem;

/// Returns how many of `count` new tasks each provider gets, given the tasks already `present`.
///
/// Bases are filled first; the rest is shared by weight, and a provider of weight 0 gets none unless it is
/// the only one. The result is in strategy order and omits providers that get no tasks.
#[must_use]
pub fn distribute(
    strategy: &[StrategyItem],
    present: &BTreeMap<CapacityProviderName, u32>,
    count: u32,
) -> Vec<(CapacityProviderName, u32)> {
    let existing_count = |item: &StrategyItem| present.get(&item.provider).copied().unwrap_or_default();
    let mut shares: Vec<Share<'_>> =
        strategy.iter().map(|item| Share { item, total: existing_count(item), new: 0 }).collect();
    for _ in 0..count {
        let below_base = shares.iter().position(|share| share.total < share.item.base);
        let Some(index) = below_base.or_else(|| most_underserved(&shares)) else { break };
        shares[index].total += 1;
        shares[index].new += 1;
    }
    let assigned = shares.iter().filter(|share| share.new > 0);
    assigned.map(|share| (share.item.provider.clone(), share.new)).collect()
}

struct Share<'a> {
    item: &'a StrategyItem,
    total: u32,
    new: u32,
}

impl Share<'_> {
    /// Returns the number of tasks beyond the base after one more.
    fn next(&self) -> u64 {
        u64::from(self.total.saturating_sub(self.item.base)) + 1
    }
}

/// Returns the provider that would be furthest below its share after one more task; the first one wins ties.
fn most_underserved(shares: &[Share<'_>]) -> Option<usize> {
    if shares.len() == 1 {
        return Some(0);
    }
    let mut best: Option<usize> = None;
    for (index, share) in shares.iter().enumerate().filter(|(_, share)| share.item.weight > 0) {
        // Compares a / b < c / d without division.
        let is_more_underserved = |other: &Share<'_>| {
            share.next() * u64::from(other.item.weight) < other.next() * u64::from(share.item.weight)
        };
        if best.is_none_or(|best| is_more_underserved(&shares[best])) {
            best = Some(index);
        }
    }
    best
}
