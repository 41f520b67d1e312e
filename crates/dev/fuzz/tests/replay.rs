//! Every target bears its corpus, and inputs that are made of it.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use barque_fuzz::{TARGETS, corpus, find, mutate};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

fn bears(name: &str) {
    let target = find(name).unwrap();
    let inputs = corpus::read(target).unwrap();
    assert!(!inputs.is_empty(), "{name} has no corpus");
    let mut faults = Vec::new();
    for (file, input) in &inputs {
        faults.extend(corpus::try_input(target, input).err().map(|fault| format!("{file}: {fault}")));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    for seed in 0..target.tries {
        let mut random = StdRng::seed_from_u64(seed);
        let mut pick = || inputs[random.random_range(0..inputs.len())].1.as_slice();
        let (own, other) = (pick(), pick());
        let input = mutate(&mut random, target.form, own, other);
        corpus::try_input(target, &input).unwrap_or_else(|fault| panic!("seed {seed}: {fault}"));
    }
}

macro_rules! targets {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                bears(stringify!($name));
            }
        )*

        #[test]
        fn every_target_is_here() {
            assert_eq!(TARGETS.map(|target| target.name), [$(stringify!($name)),*]);
        }
    };
}

targets! { query names policy identity entry state snapshot disk archive image engine endpoint aws signature grpc }
