//! Runs the target named by `BARQUE_FUZZ_TARGET` under libFuzzer, which keeps inputs that reach new code.
//! `cargo xtask fuzz` builds and starts this binary.
#![no_main]

use barque_fuzz::{Target, find, mutate};
use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::sync::LazyLock;

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = std::env::var("BARQUE_FUZZ_TARGET").unwrap_or_default();
    find(&name).unwrap_or_else(|| panic!("BARQUE_FUZZ_TARGET is {name:?}, which is not a target"))
});

fuzz_target!(|data: &[u8]| (TARGET.run)(data));

fuzz_mutator!(|data: &mut [u8], size: usize, size_max: usize, seed: u32| {
    // Alternate between libFuzzer's comparison-guided mutations and Barque's format-aware ones.
    if seed.is_multiple_of(2) {
        return fuzzer_mutate(data, size, size_max);
    }
    let own = data[..size].to_vec();
    let mut changed = mutate(&mut StdRng::seed_from_u64(seed.into()), TARGET.form, &own, &own);
    changed.truncate(size_max);
    data[..changed.len()].copy_from_slice(&changed);
    changed.len()
});
