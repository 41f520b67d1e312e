//! Per-simulation state that decides which points fire.

use barque_rng::{GAMMA, Random};
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::Point;

const POINTS: usize = Point::ALL.len();
/// Probability that a simulation enables a point, per mille.
const ENABLED_PERMILLE: u64 = 300;
/// Possible firing rates of an enabled point, per mille.
const RATES_PERMILLE: [u64; 3] = [20, 100, 400];

thread_local! {
    static WORLD: RefCell<Option<Arc<Injector>>> = const { RefCell::new(None) };
}

/// Returns whether the point fires. Always `false` on a thread outside a simulation.
#[must_use]
pub fn fires(point: Point) -> bool {
    // An exiting thread may call this after its thread-locals have been destroyed.
    let fires = WORLD.try_with(|world| world.borrow().as_ref().is_some_and(|injector| injector.fires(point)));
    fires.unwrap_or(false)
}

/// The enabled points of one simulation, shared by all of its threads. The threads must run one at a time, or
/// a seed is not reproducible.
#[derive(Debug)]
pub struct Injector {
    rng_state: AtomicU64,
    rates_permille: [u64; POINTS],
    fired: [AtomicU64; POINTS],
    is_disabled: AtomicBool,
}

impl Injector {
    /// Derives the enabled points and their rates from `seed`.
    #[must_use]
    pub fn from_seed(seed: u64) -> Arc<Self> {
        let rng_state = AtomicU64::new(!seed);
        let rates_permille = std::array::from_fn(|_| {
            let is_enabled = random_below(&rng_state, 1000) < ENABLED_PERMILLE;
            let rate = RATES_PERMILLE[random_below(&rng_state, RATES_PERMILLE.len() as u64) as usize];
            if is_enabled { rate } else { 0 }
        });
        let fired = [const { AtomicU64::new(0) }; POINTS];
        Arc::new(Self { rng_state, rates_permille, fired, is_disabled: AtomicBool::new(false) })
    }

    /// Attaches the current thread to this simulation.
    pub fn enter(self: &Arc<Self>) {
        WORLD.set(Some(Arc::clone(self)));
    }

    /// Disables all points.
    pub fn end(&self) {
        self.is_disabled.store(true, Ordering::Relaxed);
    }

    /// Returns the label and count of each point that has fired.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = Point::ALL.iter().zip(&self.fired);
        let counts = counts.map(|(point, fired)| (point.about(), fired.load(Ordering::Relaxed)));
        counts.filter(|(_, fired)| *fired > 0)
    }

    fn fires(&self, point: Point) -> bool {
        let rate_permille = self.rates_permille[point as usize];
        let is_possible = rate_permille > 0 && !self.is_disabled.load(Ordering::Relaxed);
        let fires = is_possible && random_below(&self.rng_state, 1000) < rate_permille;
        self.fired[point as usize].fetch_add(fires.into(), Ordering::Relaxed);
        fires
    }
}

/// Returns the next SplitMix64 random number below `end`.
fn random_below(rng_state: &AtomicU64, end: u64) -> u64 {
    Random::from_state(rng_state.fetch_add(GAMMA, Ordering::Relaxed)).below(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Polls each point 1,000 times and returns the counts of those that fired.
    fn fired(seed: u64) -> Vec<(&'static str, u64)> {
        let world = Injector::from_seed(seed);
        world.enter();
        for point in Point::ALL {
            assert!(
                (0..1000).filter(|_| fires(*point)).count() < 600,
                "the normal behaviour should also occur"
            );
        }
        world.end();
        assert!(Point::ALL.iter().all(|point| !fires(*point)), "no point should fire after end()");
        world.counts().collect()
    }

    #[test]
    fn seed_determines_points_and_all_points_are_covered() {
        assert_eq!(fired(7), fired(7));
        assert_ne!(fired(7), fired(8));
        let worlds: Vec<_> = (0..50).map(fired).collect();
        let is_covered = |point: &Point| worlds.iter().flatten().any(|(label, _)| *label == point.about());
        assert!(Point::ALL.iter().all(is_covered));
        assert!(worlds.iter().all(|world| world.len() < POINTS), "no seed should enable every point");
    }

    #[test]
    fn points_never_fire_outside_simulation() {
        let outside = std::thread::spawn(|| Point::ALL.iter().any(|point| fires(*point)));
        assert!(!outside.join().expect("thread should not panic"));
    }
}
