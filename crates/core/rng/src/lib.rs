//! A seedable pseudorandom number generator: SplitMix64 (Steele, Lea and Flood, 2014).
//!
//! # Invariants
//!
//! - A seed produces the same sequence on every platform and in every release. Recorded simulation seeds and
//!   golden files depend on it.
//!
//! # Not here
//!
//! - Entropy and cryptographic randomness: use `rand`.

#![no_std]

extern crate alloc;

use alloc::vec::Vec;
use core::ops::Range;

/// The increment of the generator's state per output.
pub const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// The output function of SplitMix64. Every input bit affects every output bit, so it also serves as a hash.
#[must_use]
pub const fn mix(word: u64) -> u64 {
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// A SplitMix64 generator.
#[derive(Debug, Clone)]
pub struct Random(u64);

impl Random {
    /// Creates a generator from a scrambled `seed`, so that its sequence differs from `from_state(seed)`.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self(seed ^ 0x5851_f42d_4c95_7f2d)
    }

    /// Creates a generator that produces the reference sequence for `state`.
    #[must_use]
    pub const fn from_state(state: u64) -> Self {
        Self(state)
    }

    /// Returns the next 64 bits.
    pub const fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GAMMA);
        mix(self.0)
    }

    /// Returns the next 128 bits, high half first.
    pub fn next_u128(&mut self) -> u128 {
        u128::from(self.next_u64()) << 64 | u128::from(self.next_u64())
    }

    /// Returns a number in `0..end`, or 0 if `end` is 0.
    pub const fn below(&mut self, end: u64) -> u64 {
        let number = self.next_u64();
        if end == 0 { 0 } else { number % end }
    }

    /// Returns a number in `range`, or its start if it is empty.
    pub const fn within(&mut self, range: Range<u64>) -> u64 {
        range.start + self.below(range.end.saturating_sub(range.start))
    }

    /// Returns `true` with a probability of `permille` / 1000.
    pub const fn chance(&mut self, permille: u64) -> bool {
        self.below(1000) < permille
    }

    /// Returns a random element, or `None` if `items` is empty.
    pub fn pick<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.index(items.len())).copied()
    }

    /// Returns `items` in a random order.
    pub fn shuffle<T>(&mut self, mut items: Vec<T>) -> Vec<T> {
        for index in (1..items.len()).rev() {
            items.swap(index, self.index(index + 1));
        }
        items
    }

    fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or_default()
    }
}
