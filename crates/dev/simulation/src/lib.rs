//! Deterministic full-stack simulation: real masters and agents on a simulated network and simulated disks,
//! in virtual time, under fault injection.
//!
//! ```text
//! seed -> fault schedule and all randomness
//!   users --> masters: controller, dispatcher, replica, openraft, log -- a disk that loses unsynced data
//!                 |  gRPC and HTTP/2 over turmoil's network
//!              agents -- simulated containers
//! safety checks under faults --> all faults are repaired --> the system must converge within a minute
//! ```
//!
//! **Invariants**
//! - A seed reproduces a run bit for bit, and [`Outcome::digest`] hashes everything that happened. Time and
//!   randomness come from `system`, and threads run one at a time (`workers`).
//! - Each process runs one simulation, because libraries keep global counters and a panic may abort the
//!   process. The binary spawns a process per seed.
//!
//! **Not here**: high-volume testing of master and agent decisions (`testkit`, which is thousands of times
//! faster); real processes, TLS and the AWS endpoint (`chaos-tests`).
//!
//! **Modules**
//! - `world` drives time, events and machines; `fault` schedules faults; `reads` selects read modes and
//!   clock drift.
//! - `master` and `instance` run on the machines.
//! - `disk`, `snapshots`, `damage`, `network`, `workers` and `system` simulate the environment.
//! - `user` and `operator` generate requests, and a `scenario` can add its own.
//! - `observer` samples the masters; `oracle` and `rules` check the invariants.
//!
//! The seeded defects that the simulation must find are in `chaos-tests/mutants`. `barque-buggify` makes rare
//! code paths frequent.

mod command_line;
mod damage;
mod disk;
mod fault;
mod instance;
mod master;
mod network;
mod observer;
mod operator;
mod oracle;
mod reads;
mod rules;
mod scenario;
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

pub use command_line::main;
pub use oracle::Oracle;
pub use reads::Reads;
pub use scenario::{MasterParts, Scenario, SharedScenario};
use world::World;

/// Stack size of the simulation thread, which all machines share.
const STACK_BYTES: usize = 64 << 20;
/// Interval between checks for whether the simulation has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Limits on how long virtual time may stand still: in CPU time, which is independent of host load, and in
/// wall time, to catch deadlocks.
const STALL_CPU_TIME_MAX: Duration = Duration::from_secs(60);
const STALL_WALL_TIME_MAX: Duration = Duration::from_secs(900);

/// Runs the simulation for `seed`, with its files in the empty directory `dir`. May be called only once per
/// process. If `is_verbose` is set, prints events to standard output.
#[must_use]
pub fn simulate(
    seed: u64,
    span: Duration,
    reads: Reads,
    scenario: SharedScenario,
    dir: &Path,
    is_verbose: bool,
) -> Outcome {
    let files = dir.to_owned();
    // Use a fresh thread, because each thread seeds its hash map order once from the RNG.
    let world = Builder::new().stack_size(STACK_BYTES).spawn(move || {
        system::seed(seed);
        system::enter();
        outcome(seed, World::new(seed, reads, scenario, &files, is_verbose), span)
    });
    let world = world.expect("the simulation thread should start");
    let mut virtual_time = system::time();
    let mut cpu_time = system::cpu_time();
    let mut since = Instant::now();
    while !world.is_finished() {
        std::thread::sleep(POLL_INTERVAL);
        if system::time() != virtual_time {
            (virtual_time, cpu_time, since) = (system::time(), system::cpu_time(), Instant::now());
        } else if system::cpu_time() - cpu_time > STALL_CPU_TIME_MAX || since.elapsed() > STALL_WALL_TIME_MAX
        {
            return stuck(seed, millis(virtual_time));
        }
    }
    let mut outcome = world.join().expect("panics in the simulation should be caught");
    if let Some(violation) = &mut outcome.violation {
        // Remove the temporary directory's path, which differs between runs.
        violation.found = violation.found.replace(&dir.display().to_string(), "");
    }
    outcome
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the outcome of a run whose virtual time stopped because of a busy loop or a deadlock.
fn stuck(seed: u64, at_ms: u64) -> Outcome {
    let invariant = "virtual time advances".to_owned();
    let found = "busy loop or deadlock".to_owned();
    let violation = Some(Violation { at_ms, invariant, found });
    Outcome { seed, digest: 0, simulated_ms: at_ms, healed_after_ms: 0, faults: BTreeMap::new(), violation }
}

fn outcome(seed: u64, mut world: World, span: Duration) -> Outcome {
    let oracle = world.oracle.clone();
    std::panic::set_hook(Box::new(move |panic| {
        let text = panic.to_string();
        // raft-engine panics when a sync fails, which its owner handles. Panics outside the simulation are
        // ignored.
        let is_expected = [disk::NO_POWER, disk::NOT_SYNCED].iter().any(|message| text.contains(message));
        if system::is_inside() && !is_expected {
            oracle.violate("nothing panics", text);
        }
    }));
    let healed_after = catch_unwind(AssertUnwindSafe(|| world.run(span))).unwrap_or_default();
    let rare = system::buggify().counts().map(|(kind, count)| (kind.to_owned(), count));
    let rare = rare.chain([("read confirmed by a lease".to_owned(), world.oracle.lease_confirmations())]);
    let rare = rare.chain(world.scenario.iter().flat_map(|scenario| scenario.counts()));
    Outcome {
        seed,
        digest: world.digest(),
        simulated_ms: millis(world.elapsed()),
        healed_after_ms: millis(healed_after),
        faults: world.counts.iter().map(|(kind, count)| (kind.clone(), *count)).chain(rare).collect(),
        violation: world.oracle.violation(),
    }
}
