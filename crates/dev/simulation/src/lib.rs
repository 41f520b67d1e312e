//! The whole world: real masters and agents on a simulated network, on simulated disks, in virtual time and one after the other, while
//! everything goes wrong.
//!
//! ```text
//! seed -> faults of this world, chance
//!   users --> masters: controller, dispatcher, replica, openraft, log -- a disk that loses what was not synced
//!                 |  gRPC and HTTP/2 over turmoil's network
//!              agents -- containers that only pretend
//! safety (faults) --> everything is mended --> within a minute all is well
//! ```
//!
//! **Invariants**
//! - A seed gives the same world, bit for bit: [`Outcome::digest`] is a fold of all that happened. Time and randomness come from
//!   `system`, and threads run in turns (`workers`).
//! - A process holds one world, because libraries count in globals and a panic may take everything with it: the program starts
//!   one for each seed.
//!
//! **Not here**: the decisions of masters and agents in quantity (`testkit`, thousands of times faster); real processes, TLS
//! and the AWS endpoint (`chaos-tests`).
//!
//! Map: `world` time, events and machines, `fault` what may go wrong, `master` and `instance` what runs on machines, `disk`, `snapshots`,
//! `damage`, `network`, `workers` and `system` what is under that, `user` and `operator` what people ask for, `observer` looks, `oracle` and
//! `rules` what must hold. The defects that must be found here are in `chaos-tests/mutants`, what the code does seldom, and here often, in
//! `barque-buggify`.

mod damage;
mod disk;
mod fault;
mod instance;
mod master;
mod network;
mod observer;
mod operator;
mod oracle;
mod rules;
mod snapshots;
mod system;
mod user;
mod workers;
mod world;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::thread::Builder;
use std::time::{Duration, Instant};

use barque_seed_runner::{Outcome, Violation};

use world::World;

/// All machines run on one stack.
const STACK_BYTES: usize = 64 << 20;
/// How often to look whether a world has come to its end.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How long its clock may stand still: so much of the processor's time, for others may need that; or so long if everybody waits.
const STUCK_AFTER: Duration = Duration::from_secs(60);
const IDLE_AFTER: Duration = Duration::from_secs(900);

/// Lives through the world of a seed, once in a process. Its files are in `dir`, which is empty. With `is_loud` it tells on standard
/// output what happens.
#[must_use]
pub fn live(seed: u64, span: Duration, dir: &Path, is_loud: bool) -> Outcome {
    let files = dir.to_owned();
    // A thread of its own has drawn nothing yet: the order of hash maps goes back to a number that a thread draws once.
    let world = Builder::new().stack_size(STACK_BYTES).spawn(move || {
        system::seed(seed);
        system::enter();
        outcome(seed, World::new(seed, &files, is_loud), span)
    });
    let world = world.expect("a machine has threads");
    let (mut age, mut worked, mut since) = (system::time(), system::processor_time(), Instant::now());
    while !world.is_finished() {
        std::thread::sleep(LOOK_EVERY);
        if system::time() != age {
            (age, worked, since) = (system::time(), system::processor_time(), Instant::now());
        } else if system::processor_time() - worked > STUCK_AFTER || since.elapsed() > IDLE_AFTER {
            return stuck(seed, millis(age));
        }
    }
    let mut outcome = world.join().expect("what panics in a world is caught there");
    if let Some(violation) = &mut outcome.violation {
        // Another directory each time.
        violation.found = violation.found.replace(&dir.display().to_string(), "");
    }
    outcome
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// Somebody does something again and again without a pause: to him that takes no time. Or all wait for each other.
fn stuck(seed: u64, at_ms: u64) -> Outcome {
    let (invariant, found) = ("time goes on".to_owned(), "somebody tries again without a pause".to_owned());
    let violation = Some(Violation { at_ms, invariant, found });
    Outcome { seed, digest: 0, simulated_ms: at_ms, healed_after_ms: 0, faults: BTreeMap::new(), violation }
}

fn outcome(seed: u64, mut world: World, span: Duration) -> Outcome {
    let oracle = world.oracle.clone();
    std::panic::set_hook(Box::new(move |panic| {
        let text = panic.to_string();
        // The log's engine panics when it cannot sync, and its owner expects that. What is beside the world is not its business.
        let is_expected = [disk::NO_POWER, disk::NOT_SYNCED].iter().any(|text_of| text.contains(text_of));
        if system::is_inside() && !is_expected {
            oracle.violate("nothing panics", text);
        }
    }));
    let healed_after = catch_unwind(AssertUnwindSafe(|| world.live(span))).unwrap_or_default();
    let rare = system::rare().counts().map(|(what, count)| (what.to_owned(), count));
    Outcome {
        seed,
        digest: world.digest(),
        simulated_ms: millis(world.age()),
        healed_after_ms: millis(healed_after),
        faults: world.counts.iter().map(|(what, count)| (what.clone(), *count)).chain(rare).collect(),
        violation: world.oracle.violation(),
    }
}
