//! Divides a bounded resource, such as connections, among nodes, their parts and their peers.
//!
//! A holder may have a multiple of what is still free. One busy holder can thus use most of the resource, but even
//! several leave some of it to the others. The multiple shrinks from level to level, so a peer reaches its limit before
//! its listener does, and a listener before its node.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// The multiples for a node, a part and a peer. Alone, they get 80%, 75% and 67% of the resource.
const FACTORS: [usize; 3] = [4, 3, 2];

/// A number of units that holders share.
#[derive(Debug)]
pub struct Budget(Mutex<State>);

#[derive(Debug)]
struct State {
    free: usize,
    /// The units in use, by the key of a node, part or peer.
    held: HashMap<u64, usize>,
}

/// Who uses a unit: a node, its listener or target group, and a client or target of that part.
#[derive(Debug, Clone, Copy)]
pub struct Holder {
    keys: [u64; 3],
    /// The number of units that each level never exceeds.
    maxima: [usize; 3],
}

/// A unit, which returns to its budget when it is dropped.
#[derive(Debug)]
pub struct Permit {
    budget: Arc<Budget>,
    keys: [u64; 3],
}

impl Holder {
    /// Returns the holder for a part of a node that never has more than `node_max` units.
    #[must_use]
    pub fn new(node: &str, part: &str, node_max: usize) -> Self {
        Self { keys: [hash(node), hash((node, part)), 0], maxima: [node_max, usize::MAX, usize::MAX] }
            .peer((), usize::MAX)
    }

    /// Returns the holder for a peer of this part that never has more than `peer_max` units.
    #[must_use]
    pub fn peer(mut self, peer: impl Hash, peer_max: usize) -> Self {
        self.keys[2] = hash((self.keys[1], peer));
        self.maxima[2] = peer_max;
        self
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Budget {
    /// Returns a budget of `total` units.
    #[must_use]
    pub fn new(total: usize) -> Arc<Self> {
        Arc::new(Self(Mutex::new(State { free: total, held: HashMap::new() })))
    }

    /// Returns the number of units that are not in use.
    #[must_use]
    pub fn free(&self) -> usize {
        self.0.lock().free
    }

    /// Takes a unit, unless the holder has used up its share at any level.
    #[must_use]
    pub fn acquire(self: &Arc<Self>, holder: &Holder) -> Option<Permit> {
        let mut state = self.0.lock();

        for ((key, max), factor) in holder.keys.iter().zip(holder.maxima).zip(FACTORS) {
            if state.held.get(key).copied().unwrap_or(0) >= max.min(state.free * factor) {
                return None;
            }
        }

        state.free -= 1;
        for key in holder.keys {
            *state.held.entry(key).or_default() += 1;
        }
        Some(Permit { budget: Arc::clone(self), keys: holder.keys })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.budget.0.lock();
        state.free += 1;

        for key in self.keys {
            if let Some(count @ 2..) = state.held.remove(&key) {
                state.held.insert(key, count - 1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_leaves_units_to_other_clients_listeners_and_nodes() {
        let budget = Budget::new(1200);
        let flood = |(node, listener, client): (&str, &str, u8)| {
            let holder = Holder::new(node, listener, if node == "task" { 7 } else { usize::MAX });
            std::iter::from_fn(|| budget.acquire(&holder.peer(client, usize::MAX))).collect::<Vec<_>>()
        };

        let holders = [("a", "80", 1), ("a", "80", 2), ("a", "443", 1), ("b", "80", 1), ("task", "80", 1)];
        assert_eq!(holders.map(flood).each_ref().map(Vec::len), [800, 100, 60, 160, 7]);
        assert_eq!((budget.free(), budget.0.lock().held.len()), (1200, 0));
    }
}
