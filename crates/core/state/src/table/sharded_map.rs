//! A sharded copy-on-write map that snapshots can share.

use crate::entry::RequestId;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::TaskId;
use core::borrow::Borrow;

/// Number of key bits that select the shard. With 100 000 random IDs, a shard holds about a hundred.
const SHARD_BITS: u32 = 10;

/// A key that selects its shard. The mapping preserves order: a smaller key is never in a later shard.
pub(crate) trait ShardKey: Ord {
    /// Returns the highest [`SHARD_BITS`] bits of the key.
    fn shard_index(&self) -> usize;
}

/// An ordered map. A clone shares all shards and a write copies only the affected one, so capturing 100 000
/// values blocks `apply` no longer than capturing ten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShardedMap<K, V> {
    shards: Vec<Arc<BTreeMap<K, V>>>,
    len: usize,
}

impl<K, V> Default for ShardedMap<K, V> {
    fn default() -> Self {
        Self { shards: vec![Arc::default(); 1 << SHARD_BITS], len: 0 }
    }
}

impl<K: ShardKey + Clone, V: Clone> ShardedMap<K, V> {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.shards.iter().flat_map(|piece| piece.iter())
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub(crate) fn get<Q: ShardKey + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.shards.get(key.shard_index())?.get(key)
    }

    pub(crate) fn get_mut<Q: ShardKey + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.shard(key.shard_index())?.get_mut(key)
    }

    /// Inserts a value and returns the previous one.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let before = self.shard(key.shard_index())?.insert(key, value);
        self.len += usize::from(before.is_none());
        before
    }

    pub(crate) fn remove<Q: ShardKey + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let removed = self.shard(key.shard_index())?.remove(key)?;
        self.len -= 1;
        Some(removed)
    }

    /// Returns a shard for writing. Every shard index has one.
    fn shard(&mut self, place: usize) -> Option<&mut BTreeMap<K, V>> {
        self.shards.get_mut(place).map(Arc::make_mut)
    }
}

impl ShardKey for TaskId {
    fn shard_index(&self) -> usize {
        high_bits(self.0)
    }
}

impl ShardKey for RequestId {
    fn shard_index(&self) -> usize {
        high_bits(self.0)
    }
}

impl ShardKey for str {
    fn shard_index(&self) -> usize {
        let byte = |index: usize| u128::from(self.as_bytes().get(index).copied().unwrap_or_default());
        high_bits(byte(0) << 120 | byte(1) << 112)
    }
}

impl ShardKey for String {
    fn shard_index(&self) -> usize {
        self.as_str().shard_index()
    }
}

fn high_bits(bits: u128) -> usize {
    usize::try_from(bits >> (u128::BITS - SHARD_BITS)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clone_is_isolated_and_ordered() {
        let mut map = ShardedMap::default();
        for number in [u128::MAX, 7, u128::MAX / 2, 8, 7] {
            map.insert(TaskId(number), number);
        }
        let before = map.clone();
        assert_eq!((map.remove(&TaskId(8)), map.remove(&TaskId(8))), (Some(8), None));
        *map.get_mut(&TaskId(7)).expect("key should be present") = 70;
        let values = |map: &ShardedMap<TaskId, u128>| map.values().copied().collect::<Vec<_>>();
        assert_eq!((values(&before), before.len()), (vec![7, 8, u128::MAX / 2, u128::MAX], 4));
        assert_eq!((values(&map), map.len()), (vec![70, u128::MAX / 2, u128::MAX], 3));
    }

    #[test]
    fn string_keys_iterate_in_order() {
        let texts = ["", "0", "00", "9f", "9f2a", "a", "aé", "b0", "é"];
        let mut map = ShardedMap::default();
        for text in texts.iter().rev() {
            map.insert(String::from(*text), ());
        }
        assert_eq!(map.iter().map(|(text, ())| text.as_str()).collect::<Vec<_>>(), texts);
    }
}
