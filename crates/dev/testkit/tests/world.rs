//! Seeds that must pass. `cargo xtask chaos mutants` checks that they detect seeded defects.

use barque_testkit::run;
use std::time::Duration;

/// Extra seeds that catch an agent dropping a task's record as soon as its stop is committed, which the first
/// 60 miss. Changes to the simulator require finding new ones.
const REGRESSION_SEEDS: [u64; 2] = [229, 279];

#[test]
fn invariants_hold_and_system_converges() {
    for seed in (1..=60).chain(REGRESSION_SEEDS) {
        let outcome = run(seed, None, false);
        assert_eq!(outcome.violation, None, "cargo xtask chaos replay {seed}");
    }
}

#[test]
fn runs_are_deterministic() {
    assert_eq!(run(7, None, false), run(7, None, false));
    assert_ne!(run(7, None, false).digest, run(8, None, false).digest);
}

#[test]
fn respects_requested_duration() {
    let duration_s = |seconds| run(3, Some(Duration::from_secs(seconds)), false).simulated_ms / 1000;
    assert!((5..200).contains(&duration_s(5)) && (200..460).contains(&duration_s(200)));
}
