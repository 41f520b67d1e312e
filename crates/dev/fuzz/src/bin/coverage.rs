//! A target under libFuzzer, which keeps inputs that reach new code. `BARQUE_FUZZ_TARGET` names the target; `cargo xtask fuzz` builds
//! this and starts it.
#![no_main]

use barque_fuzz::{Target, find, mutate};
use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::sync::LazyLock;

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = std::env::var("BARQUE_FUZZ_TARGET").unwrap_or_default();
    find(&name).unwrap_or_else(|| panic!("BARQUE_FUZZ_TARGET is {name:?}, which is no target"))
});

fuzz_target!(|data: &[u8]| (TARGET.run)(data));

fuzz_mutator!(|data: &mut [u8], size: usize, size_max: usize, seed: u32| {
    // Its own changes follow what comparisons it has seen, ours the form of the input.
    if seed.is_multiple_of(2) {
        return fuzzer_mutate(data, size, size_max);
    }
    let own = data[..size].to_vec();
    let mut changed = mutate(&mut StdRng::seed_from_u64(seed.into()), TARGET.form, &own, &own);
    changed.truncate(size_max);
    data[..changed.len()].copy_from_slice(&changed);
    changed.len()
});
