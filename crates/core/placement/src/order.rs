//! The open instances of a bucket in the order of what is free on them of one resource.
//!
//! A sorted list in blocks. Each block knows the most that is free on any of its instances, so that a search passes over
//! whole blocks on which nothing fits: with `n` instances it looks at about the square root of `n` things, and each of
//! them is a few bytes beside the last.

use alloc::vec::Vec;
use barque_model::Resources;

/// Entries of a block after it was split; it is split at twice as many. About the square root of the fleets that this is
/// made for (some thousands of instances).
const HALF: usize = 48;

/// An open instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Item {
    /// What it is ordered by.
    pub(crate) amount: u32,
    /// Its place in the view.
    pub(crate) at: u32,
    pub(crate) free: Resources,
}

impl Item {
    const fn key(&self) -> (u32, u32) {
        (self.amount, self.at)
    }
}

#[derive(Debug, Clone, Default)]
struct Block {
    /// Never empty.
    items: Vec<Item>,
    /// The most of each resource.
    most: Resources,
}

impl Block {
    fn new(items: Vec<Item>) -> Self {
        let most = items.iter().fold(Resources::default(), |most, item| most.most(item.free));
        Self { items, most }
    }

    fn last(&self) -> (u32, u32) {
        self.items.last().map(Item::key).unwrap_or_default()
    }
}

/// Instances by what is free, the least first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Order {
    blocks: Vec<Block>,
}

impl Order {
    /// Puts an instance in that is not in it.
    pub(crate) fn insert(&mut self, item: Item) {
        let Some(last) = self.blocks.len().checked_sub(1) else {
            self.blocks.push(Block::new(Vec::from([item])));
            return;
        };
        let number = self.blocks.partition_point(|block| block.last() < item.key()).min(last);
        let block = &mut self.blocks[number];
        let position = block.items.partition_point(|known| known.key() < item.key());
        block.items.insert(position, item);
        block.most = block.most.most(item.free);
        if block.items.len() >= 2 * HALF {
            let upper = Block::new(block.items.split_off(HALF));
            *block = Block::new(core::mem::take(&mut block.items));
            self.blocks.insert(number + 1, upper);
        }
    }

    /// Takes the instance out that was put in with this amount.
    pub(crate) fn remove(&mut self, amount: u32, at: u32) {
        let key = (amount, at);
        let number = self.blocks.partition_point(|block| block.last() < key);
        let Some(block) = self.blocks.get_mut(number) else { return };
        let Ok(position) = block.items.binary_search_by_key(&key, Item::key) else { return };
        block.items.remove(position);
        if block.items.is_empty() {
            self.blocks.remove(number);
        } else {
            *block = Block::new(core::mem::take(&mut block.items));
        }
    }

    /// The instances on which `wanted` is free and at least `least` of what this is ordered by, the fullest first.
    pub(crate) fn fitting(&self, wanted: Resources, least: u32) -> impl Iterator<Item = &Item> {
        let first = self.blocks.partition_point(|block| block.last() < (least, 0));
        let blocks = self.blocks.iter().skip(first).filter(move |block| block.most.covers(wanted));
        blocks
            .flat_map(|block| &block.items)
            .filter(move |item| item.amount >= least && item.free.covers(wanted))
    }
}

#[cfg(test)]
mod tests {
    use super::{Item, Order};
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;
    use barque_model::Resources;

    #[test]
    fn it_answers_as_a_sorted_list_does() {
        let mut order = Order::default();
        let mut plain: BTreeMap<u32, Resources> = BTreeMap::new();
        // A fixed walk through numbers: instances come, change and go.
        let mut word = 1_u32;
        for _ in 0..5000 {
            word = word.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let at = word >> 22;
            if let Some(free) = plain.remove(&at) {
                order.remove(free.memory_mib, at);
            }
            if word & 0x300 != 0 {
                let free = Resources { cpu_units: word >> 10 & 0xff, memory_mib: word >> 16 & 0x3f };
                order.insert(Item { amount: free.memory_mib, at, free });
                plain.insert(at, free);
            }
        }
        for (cpu_units, memory_mib) in [(0, 0), (200, 0), (10, 60), (255, 63), (256, 0)] {
            let wanted = Resources { cpu_units, memory_mib };
            let found: Vec<(u32, u32)> = order.fitting(wanted, memory_mib).map(Item::key).collect();
            let fits = plain.iter().filter(|(_, free)| free.covers(wanted));
            let mut expected: Vec<(u32, u32)> = fits.map(|(at, free)| (free.memory_mib, *at)).collect();
            expected.sort_unstable();
            assert_eq!(found, expected);
        }
    }
}
