//! Runs every target on its corpus and on mutations of it.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use barque_fuzz::{TARGETS, corpus, find, mutate};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

fn replay(name: &str) {
    let target = find(name).unwrap();
    let inputs = corpus::read(target).unwrap();
    assert!(!inputs.is_empty(), "{name} has no corpus");
    let mut failures = Vec::new();
    for (file, input) in &inputs {
        failures.extend(corpus::try_input(target, input).err().map(|failure| format!("{file}: {failure}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    for seed in 0..target.iterations {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut pick = || inputs[rng.random_range(0..inputs.len())].1.as_slice();
        let base = pick();
        let other = pick();
        let input = mutate(&mut rng, target.form, base, other);
        corpus::try_input(target, &input).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
    }
}

macro_rules! targets {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                replay(stringify!($name));
            }
        )*

        #[test]
        fn every_target_has_a_test() {
            assert_eq!(TARGETS.map(|target| target.name), [$(stringify!($name)),*]);
        }
    };
}

targets! { query names policy identity jwt entry state snapshot disk archive image manifest lifecycle registry logfilter events math alarmrule compose engine endpoint http dns aws services form cbor rest signature grpc }
