//! A map in pieces that a snapshot can share.

use crate::entry::RequestId;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::TaskId;
use core::borrow::Borrow;

/// How many bits of a key tell its piece. Of 100 000 drawn ids a piece has about a hundred.
const PLACE_BITS: u32 = 10;

/// A key that tells which piece it belongs to. Of two keys the smaller one is in no later piece.
pub(crate) trait Placed: Ord {
    /// The highest [`PLACE_BITS`] bits of the key.
    fn place(&self) -> usize;
}

/// A map in order of its keys. A clone shares all pieces, and whoever changes one copies that one: to capture 100 000 values holds up
/// what is applied no longer than to capture ten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PieceMap<K, V> {
    pieces: Vec<Arc<BTreeMap<K, V>>>,
    len: usize,
}

impl<K, V> Default for PieceMap<K, V> {
    fn default() -> Self {
        Self { pieces: vec![Arc::default(); 1 << PLACE_BITS], len: 0 }
    }
}

impl<K: Placed + Clone, V: Clone> PieceMap<K, V> {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.pieces.iter().flat_map(|piece| piece.iter())
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub(crate) fn get<Q: Placed + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.pieces.get(key.place())?.get(key)
    }

    pub(crate) fn get_mut<Q: Placed + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.piece(key.place())?.get_mut(key)
    }

    /// Answers with the value that the key had.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let before = self.piece(key.place())?.insert(key, value);
        self.len += usize::from(before.is_none());
        before
    }

    pub(crate) fn remove<Q: Placed + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let removed = self.piece(key.place())?.remove(key)?;
        self.len -= 1;
        Some(removed)
    }

    /// There is one for each place.
    fn piece(&mut self, place: usize) -> Option<&mut BTreeMap<K, V>> {
        self.pieces.get_mut(place).map(Arc::make_mut)
    }
}

impl Placed for TaskId {
    fn place(&self) -> usize {
        highest(self.0)
    }
}

impl Placed for RequestId {
    fn place(&self) -> usize {
        highest(self.0)
    }
}

impl Placed for str {
    fn place(&self) -> usize {
        let byte = |at: usize| u128::from(self.as_bytes().get(at).copied().unwrap_or_default());
        highest(byte(0) << 120 | byte(1) << 112)
    }
}

impl Placed for String {
    fn place(&self) -> usize {
        self.as_str().place()
    }
}

fn highest(bits: u128) -> usize {
    usize::try_from(bits >> (u128::BITS - PLACE_BITS)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clone_keeps_what_it_had_in_the_order_of_the_keys() {
        let mut map = PieceMap::default();
        for number in [u128::MAX, 7, u128::MAX / 2, 8, 7] {
            map.insert(TaskId(number), number);
        }
        let before = map.clone();
        assert_eq!((map.remove(&TaskId(8)), map.remove(&TaskId(8))), (Some(8), None));
        *map.get_mut(&TaskId(7)).expect("it is there") = 70;
        let values = |map: &PieceMap<TaskId, u128>| map.values().copied().collect::<Vec<_>>();
        assert_eq!((values(&before), before.len()), (vec![7, 8, u128::MAX / 2, u128::MAX], 4));
        assert_eq!((values(&map), map.len()), (vec![70, u128::MAX / 2, u128::MAX], 3));
    }

    #[test]
    fn texts_are_in_their_order() {
        let texts = ["", "0", "00", "9f", "9f2a", "a", "aé", "b0", "é"];
        let mut map = PieceMap::default();
        for text in texts.iter().rev() {
            map.insert(String::from(*text), ());
        }
        assert_eq!(map.iter().map(|(text, ())| text.as_str()).collect::<Vec<_>>(), texts);
    }
}
