//! Deterministic pseudo-random orders derived from a seed.

use barque_rng::{GAMMA, mix};

/// A seeded permutation of the positions of a view, in which every position is equally likely to be first.
///
/// It steps through the integers modulo a prime, so both directions can be computed without storing it: the
/// sequence of positions ([`Permutation::positions`]) and the rank of a position ([`Permutation::rank`]). A
/// search for the first feasible instance iterates, and a choice among a few compares ranks; both select the
/// same instance.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Permutation {
    seed: u64,
    len: u64,
    /// The smallest prime that is at least the number of positions.
    modulus: u64,
    start: u64,
    step: u64,
    /// `step * inverse` is 1 modulo the prime.
    inverse: u64,
}

impl Permutation {
    pub(crate) fn new(len: usize, seed: u64) -> Self {
        let len = len as u64;
        let modulus = (len.max(2)..).find(|number| is_prime(*number)).unwrap_or(2);
        Self::from_seed(len, modulus, seed)
    }

    /// Returns another permutation of the same positions for each round.
    pub(crate) fn for_round(&self, round: u32) -> Self {
        let seed = mix(self.seed.wrapping_add(u64::from(round).wrapping_mul(GAMMA)));
        Self::from_seed(self.len, self.modulus, seed)
    }

    fn from_seed(len: u64, modulus: u64, seed: u64) -> Self {
        let step = 1 + mix(seed) % (modulus - 1);
        let start = mix(!seed) % modulus;
        // By Fermat's little theorem, step^(p-2) is the inverse of step modulo p.
        let inverse = power(step, modulus - 2, modulus);
        Self { seed, len, modulus, start, step, inverse }
    }

    /// Returns the zero-based rank of a position.
    pub(crate) const fn rank(&self, position: usize) -> u64 {
        (position as u64 + self.modulus - self.start) % self.modulus * self.inverse % self.modulus
    }

    /// Returns all positions in permuted order.
    pub(crate) fn positions(self) -> impl Iterator<Item = usize> {
        let next = move |position: &u64| Some((position + self.step) % self.modulus);
        core::iter::successors(Some(self.start), next)
            .take(self.modulus as usize)
            .filter(move |position| *position < self.len)
            .map(|position| position as usize)
    }
}

/// The permutations used by one decision.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TieBreaker {
    /// Breaks ties that the strategies leave.
    pub(crate) ties: Permutation,
    /// The first permutation of the `random` strategy.
    pub(crate) first_draw: Permutation,
}

impl TieBreaker {
    pub(crate) fn new(len: usize, seed: u64) -> Self {
        let ties = Permutation::new(len, seed);
        Self { ties, first_draw: ties.for_round(1) }
    }

    /// Returns a position's rank in the given zero-based round of the `random` strategy.
    pub(crate) fn random_rank(&self, position: usize, draw: u32) -> u64 {
        let permutation = if draw == 0 { self.first_draw } else { self.ties.for_round(draw + 1) };
        permutation.rank(position)
    }
}

fn is_prime(number: u64) -> bool {
    (2..).take_while(|divisor| divisor * divisor <= number).all(|divisor| !number.is_multiple_of(divisor))
}

const fn power(base: u64, mut exponent: u64, modulus: u64) -> u64 {
    let mut result = 1;
    let mut square = base % modulus;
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
    use super::Permutation;
    use alloc::vec::Vec;

    #[test]
    fn permutation_is_complete_and_rank_is_its_inverse() {
        for len in [0, 1, 2, 3, 4, 10, 97, 1000] {
            for seed in 0..20 {
                let permutation = Permutation::new(len, seed).for_round(seed as u32);
                let order: Vec<usize> = permutation.positions().collect();
                let mut sorted = order.clone();
                sorted.sort_unstable();
                assert!(sorted.into_iter().eq(0..len));
                assert!(order.is_sorted_by_key(|position| permutation.rank(*position)));
            }
        }
    }

    #[test]
    fn first_feasible_position_is_uniform() {
        // Two of three positions are feasible; neither is favoured by following the infeasible one.
        let mut firsts = [0_u32; 3];
        for seed in 0..6000 {
            firsts[Permutation::new(3, seed).positions().find(|position| *position != 0).unwrap()] += 1;
        }
        assert!(firsts[1].abs_diff(firsts[2]) < 300, "{firsts:?}");
    }
}
