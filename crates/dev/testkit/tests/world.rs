//! Worlds that must hold. `cargo xtask chaos mutants` checks that they detect defects.

use barque_testkit::run;
use std::time::Duration;

/// Worlds that notice what the first ones do not: that an agent forgets a task as soon as its end is committed. Who changes the worlds has to
/// look for others.
const REMEMBERED: [u64; 2] = [229, 279];

#[test]
fn whatever_goes_wrong_nothing_is_lost_and_all_is_well_a_minute_later() {
    for seed in (1..=60).chain(REMEMBERED) {
        let outcome = run(seed, None, false);
        assert_eq!(outcome.violation, None, "cargo xtask chaos replay {seed}");
    }
}

#[test]
fn a_seed_is_the_same_world_each_time() {
    assert_eq!(run(7, None, false), run(7, None, false));
    assert_ne!(run(7, None, false).digest, run(8, None, false).digest);
}

#[test]
fn a_world_lasts_as_long_as_is_said() {
    let lasts = |seconds| run(3, Some(Duration::from_secs(seconds)), false).simulated_ms / 1000;
    assert!((5..200).contains(&lasts(5)) && (200..460).contains(&lasts(200)));
}
