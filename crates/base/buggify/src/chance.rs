//! What a world makes of the points.

use barque_rng::{GAMMA, Random};
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::Point;

const POINTS: usize = Point::ALL.len();
/// So many points in a thousand does a world have.
const HAD_PERMILLE: u64 = 300;
/// How often one fires, in a thousand.
const RATES_PERMILLE: [u64; 3] = [20, 100, 400];

thread_local! {
    static WORLD: RefCell<Option<Arc<Chance>>> = const { RefCell::new(None) };
}

/// Whether to do something rare now. Never on a thread that is in no world.
#[must_use]
pub fn fires(point: Point) -> bool {
    // A thread that ends may ask when its variables are gone.
    let fires = WORLD.try_with(|world| world.borrow().as_ref().is_some_and(|chance| chance.fires(point)));
    fires.unwrap_or(false)
}

/// The points of one world, on all of its threads. They must run in turns, or a seed is another world each time.
#[derive(Debug)]
pub struct Chance {
    drawn: AtomicU64,
    rates_permille: [u64; POINTS],
    fired: [AtomicU64; POINTS],
    is_over: AtomicBool,
}

impl Chance {
    /// That of a seed.
    #[must_use]
    pub fn of(seed: u64) -> Arc<Self> {
        let drawn = AtomicU64::new(!seed);
        let rates_permille = std::array::from_fn(|_| {
            let is_had = below(&drawn, 1000) < HAD_PERMILLE;
            let rate = RATES_PERMILLE[below(&drawn, RATES_PERMILLE.len() as u64) as usize];
            if is_had { rate } else { 0 }
        });
        let fired = [const { AtomicU64::new(0) }; POINTS];
        Arc::new(Self { drawn, rates_permille, fired, is_over: AtomicBool::new(false) })
    }

    /// This thread is in the world from now on.
    pub fn enter(self: &Arc<Self>) {
        WORLD.set(Some(Arc::clone(self)));
    }

    /// Nothing rare happens any more.
    pub fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    /// What has happened, and how often.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = Point::ALL.iter().zip(&self.fired);
        let counts = counts.map(|(point, fired)| (point.about(), fired.load(Ordering::Relaxed)));
        counts.filter(|(_, fired)| *fired > 0)
    }

    fn fires(&self, point: Point) -> bool {
        let rate_permille = self.rates_permille[point as usize];
        let is_possible = rate_permille > 0 && !self.is_over.load(Ordering::Relaxed);
        let fires = is_possible && below(&self.drawn, 1000) < rate_permille;
        self.fired[point as usize].fetch_add(fires.into(), Ordering::Relaxed);
        fires
    }
}

/// The next random number below `end`, by SplitMix64.
fn below(drawn: &AtomicU64, end: u64) -> u64 {
    Random::from_state(drawn.fetch_add(GAMMA, Ordering::Relaxed)).below(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which points fire in a world, asked a thousand times each.
    fn fired(seed: u64) -> Vec<(&'static str, u64)> {
        let world = Chance::of(seed);
        world.enter();
        for point in Point::ALL {
            assert!((0..1000).filter(|_| fires(*point)).count() < 600, "the usual thing happens too");
        }
        world.end();
        assert!(Point::ALL.iter().all(|point| !fires(*point)), "it is over");
        world.counts().collect()
    }

    #[test]
    fn a_seed_decides_what_fires_and_every_point_has_its_worlds() {
        assert_eq!(fired(7), fired(7));
        assert_ne!(fired(7), fired(8));
        let worlds: Vec<_> = (0..50).map(fired).collect();
        let is_in = |point: &Point| worlds.iter().flatten().any(|(about, _)| *about == point.about());
        assert!(Point::ALL.iter().all(is_in));
        assert!(worlds.iter().all(|world| world.len() < POINTS), "no world has all of them");
    }

    #[test]
    fn nothing_rare_happens_outside_of_worlds() {
        let outside = std::thread::spawn(|| Point::ALL.iter().any(|point| fires(*point)));
        assert!(!outside.join().expect("it only asks"));
    }
}
