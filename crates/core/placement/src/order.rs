//! The open instances of a bucket, ordered by the free amount of one resource.
//!
//! The list is stored in sorted blocks. Each block records the maximum free resources of its instances, so a
//! search skips blocks in which nothing fits. With `n` instances it examines about the square root of `n`
//! items, all contiguous in memory.

use alloc::vec::Vec;
use barque_model::Resources;

/// Length of a block after a split; a block is split at twice this length. About the square root of the
/// target fleet size (a few thousand instances).
const BLOCK_SPLIT_LEN: usize = 48;

/// An open instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Item {
    /// The sort key.
    pub(crate) amount: u32,
    /// Position in the view.
    pub(crate) position: u32,
    pub(crate) free: Resources,
}

impl Item {
    const fn key(&self) -> (u32, u32) {
        (self.amount, self.position)
    }
}

#[derive(Debug, Clone, Default)]
struct Block {
    /// Never empty.
    items: Vec<Item>,
    /// Maximum of each resource over the items.
    max_free: Resources,
}

impl Block {
    fn new(items: Vec<Item>) -> Self {
        let max_free =
            items.iter().fold(Resources::default(), |max_free, item| max_free.componentwise_max(item.free));
        Self { items, max_free }
    }

    fn last(&self) -> (u32, u32) {
        self.items.last().map(Item::key).unwrap_or_default()
    }
}

/// Instances in ascending order of free resources.
#[derive(Debug, Clone, Default)]
pub(crate) struct Order {
    blocks: Vec<Block>,
}

impl Order {
    /// Inserts an instance that is not present yet.
    pub(crate) fn insert(&mut self, item: Item) {
        let Some(last) = self.blocks.len().checked_sub(1) else {
            self.blocks.push(Block::new(Vec::from([item])));
            return;
        };
        let number = self.blocks.partition_point(|block| block.last() < item.key()).min(last);
        let block = &mut self.blocks[number];
        let offset = block.items.partition_point(|existing| existing.key() < item.key());
        block.items.insert(offset, item);
        block.max_free = block.max_free.componentwise_max(item.free);
        if block.items.len() >= 2 * BLOCK_SPLIT_LEN {
            let upper = Block::new(block.items.split_off(BLOCK_SPLIT_LEN));
            *block = Block::new(core::mem::take(&mut block.items));
            self.blocks.insert(number + 1, upper);
        }
    }

    /// Removes the instance that was inserted with this amount.
    pub(crate) fn remove(&mut self, amount: u32, position: u32) {
        let key = (amount, position);
        let number = self.blocks.partition_point(|block| block.last() < key);
        let Some(block) = self.blocks.get_mut(number) else { return };
        let Ok(offset) = block.items.binary_search_by_key(&key, Item::key) else { return };
        block.items.remove(offset);
        if block.items.is_empty() {
            self.blocks.remove(number);
        } else {
            *block = Block::new(core::mem::take(&mut block.items));
        }
    }

    /// Returns the instances on which `required` fits and whose sort key is at least `min_amount`, fullest
    /// first.
    pub(crate) fn fitting(&self, required: Resources, min_amount: u32) -> impl Iterator<Item = &Item> {
        let first = self.blocks.partition_point(|block| block.last() < (min_amount, 0));
        let blocks = self.blocks.iter().skip(first).filter(move |block| block.max_free.covers(required));
        blocks
            .flat_map(|block| &block.items)
            .filter(move |item| item.amount >= min_amount && item.free.covers(required))
    }
}

#[cfg(test)]
mod tests {
    use super::{Item, Order};
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;
    use barque_model::Resources;

    #[test]
    fn matches_sorted_list_model() {
        let mut order = Order::default();
        let mut model: BTreeMap<u32, Resources> = BTreeMap::new();
        // A deterministic pseudo-random sequence of inserts, updates and removals.
        let mut rng_state = 1_u32;
        for _ in 0..5000 {
            rng_state = rng_state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let position = rng_state >> 22;
            if let Some(free) = model.remove(&position) {
                order.remove(free.memory_mib, position);
            }
            if rng_state & 0x300 != 0 {
                let free =
                    Resources { cpu_units: rng_state >> 10 & 0xff, memory_mib: rng_state >> 16 & 0x3f };
                order.insert(Item { amount: free.memory_mib, position, free });
                model.insert(position, free);
            }
        }
        for (cpu_units, memory_mib) in [(0, 0), (200, 0), (10, 60), (255, 63), (256, 0)] {
            let required = Resources { cpu_units, memory_mib };
            let found: Vec<(u32, u32)> = order.fitting(required, memory_mib).map(Item::key).collect();
            let fits = model.iter().filter(|(_, free)| free.covers(required));
            let mut expected: Vec<(u32, u32)> =
                fits.map(|(position, free)| (free.memory_mib, *position)).collect();
            expected.sort_unstable();
            assert_eq!(found, expected);
        }
    }
}
