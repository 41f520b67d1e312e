//! Order from a seed: the same seed gives the same order, another seed another one.

use barque_rng::{GAMMA, mix};

/// An order of the places of a view, drawn from a seed: every place is first equally often.
///
/// It steps through the numbers below a prime, so that it can be read both ways without being written down: which place
/// comes next ([`Turn::walk`]), and where a place comes ([`Turn::rank`]). Whoever looks for the first instance that will
/// do walks until he meets one; whoever has a few to choose from compares their ranks. Both choose the same.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn {
    seed: u64,
    places: u64,
    /// The least prime that is not below the number of places.
    modulus: u64,
    start: u64,
    step: u64,
    /// `step * inverse` is 1 modulo the prime.
    inverse: u64,
}

impl Turn {
    pub(crate) fn new(places: usize, seed: u64) -> Self {
        let places = places as u64;
        let modulus = (places.max(2)..).find(|number| is_prime(*number)).unwrap_or(2);
        Self::drawn(places, modulus, seed)
    }

    /// Another order of the same places, one per round.
    pub(crate) fn again(&self, round: u32) -> Self {
        let seed = mix(self.seed.wrapping_add(u64::from(round).wrapping_mul(GAMMA)));
        Self::drawn(self.places, self.modulus, seed)
    }

    fn drawn(places: u64, modulus: u64, seed: u64) -> Self {
        let step = 1 + mix(seed) % (modulus - 1);
        let start = mix(!seed) % modulus;
        // Fermat: to the power of the prime less one it is 1.
        let inverse = power(step, modulus - 2, modulus);
        Self { seed, places, modulus, start, step, inverse }
    }

    /// Where a place comes in this order, from 0.
    pub(crate) const fn rank(&self, place: usize) -> u64 {
        (place as u64 + self.modulus - self.start) % self.modulus * self.inverse % self.modulus
    }

    /// All places in this order.
    pub(crate) fn walk(self) -> impl Iterator<Item = usize> {
        let next = move |at: &u64| Some((at + self.step) % self.modulus);
        core::iter::successors(Some(self.start), next)
            .take(self.modulus as usize)
            .filter(move |at| *at < self.places)
            .map(|at| at as usize)
    }
}

/// The orders of one decision.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turns {
    /// Decides where strategies leave a choice.
    pub(crate) ties: Turn,
    /// The first draw of the `random` strategy.
    pub(crate) first_draw: Turn,
}

impl Turns {
    pub(crate) fn new(places: usize, seed: u64) -> Self {
        let ties = Turn::new(places, seed);
        Self { ties, first_draw: ties.again(1) }
    }

    /// Where a place comes in a draw of the `random` strategy, from draw 0.
    pub(crate) fn drawn(&self, place: usize, draw: u32) -> u64 {
        let turn = if draw == 0 { self.first_draw } else { self.ties.again(draw + 1) };
        turn.rank(place)
    }
}

fn is_prime(number: u64) -> bool {
    (2..).take_while(|divisor| divisor * divisor <= number).all(|divisor| !number.is_multiple_of(divisor))
}

const fn power(base: u64, mut exponent: u64, modulus: u64) -> u64 {
    let (mut result, mut square) = (1, base % modulus);
    while exponent > 0 {
        if exponent & 1 == 1 {
            result = result * square % modulus;
        }
        square = square * square % modulus;
        exponent >>= 1;
    }
    result
}

#[cfg(test)]
mod tests {
    use super::Turn;
    use alloc::vec::Vec;

    #[test]
    fn an_order_has_each_place_once_and_ranks_are_its_positions() {
        for places in [0, 1, 2, 3, 4, 10, 97, 1000] {
            for seed in 0..20 {
                let turn = Turn::new(places, seed).again(seed as u32);
                let order: Vec<usize> = turn.walk().collect();
                let mut sorted = order.clone();
                sorted.sort_unstable();
                assert!(sorted.into_iter().eq(0..places));
                assert!(order.is_sorted_by_key(|place| turn.rank(*place)));
            }
        }
    }

    #[test]
    fn of_some_places_each_comes_first_about_equally_often() {
        // Two of three will do: neither gains by standing behind the one that does not.
        let mut firsts = [0_u32; 3];
        for seed in 0..6000 {
            firsts[Turn::new(3, seed).walk().find(|place| *place != 0).unwrap()] += 1;
        }
        assert!(firsts[1].abs_diff(firsts[2]) < 300, "{firsts:?}");
    }
}
