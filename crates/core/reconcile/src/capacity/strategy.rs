//! Which capacity provider gets which part of the tasks.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::CapacityProviderName;
use barque_model::capacity_provider::StrategyItem;

/// How many of `count` more tasks each provider gets, when it has those `present` already. Bases are filled first; beyond
/// them tasks are shared by weight, and a provider of weight 0 gets none unless it is the only one. In the order of the
/// strategy, without those that get nothing.
#[must_use]
pub fn distribute(
    strategy: &[StrategyItem],
    present: &BTreeMap<CapacityProviderName, u32>,
    count: u32,
) -> Vec<(CapacityProviderName, u32)> {
    let has = |item: &StrategyItem| present.get(&item.provider).copied().unwrap_or_default();
    let mut shares: Vec<Share<'_>> =
        strategy.iter().map(|item| Share { item, total: has(item), new: 0 }).collect();
    for _ in 0..count {
        let below_base = shares.iter().position(|share| share.total < share.item.base);
        let Some(at) = below_base.or_else(|| lightest(&shares)) else { break };
        shares[at].total += 1;
        shares[at].new += 1;
    }
    let given = shares.iter().filter(|share| share.new > 0);
    given.map(|share| (share.item.provider.clone(), share.new)).collect()
}

struct Share<'a> {
    item: &'a StrategyItem,
    total: u32,
    new: u32,
}

impl Share<'_> {
    /// Tasks beyond the base if it got one more.
    fn next(&self) -> u64 {
        u64::from(self.total.saturating_sub(self.item.base)) + 1
    }
}

/// The provider that stays furthest below its part with one more task; the first of equals.
fn lightest(shares: &[Share<'_>]) -> Option<usize> {
    if shares.len() == 1 {
        return Some(0);
    }
    let mut best: Option<usize> = None;
    for (at, share) in shares.iter().enumerate().filter(|(_, share)| share.item.weight > 0) {
        // a / b < c / d without fractions.
        let is_lighter = |other: &Share<'_>| {
            share.next() * u64::from(other.item.weight) < other.next() * u64::from(share.item.weight)
        };
        if best.is_none_or(|best| is_lighter(&shares[best])) {
            best = Some(at);
        }
    }
    best
}
