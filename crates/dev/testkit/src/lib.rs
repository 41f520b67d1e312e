//! Deterministic logic simulation: masters, agents and containers on one thread, in virtual time, under fault
//! injection.
//!
//! ```text
//! seed -> fault schedule, user requests and all randomness
//!   log --> state replicas --> leader: reconcile, placement --> log
//!            |                    ^ liveness
//!            '--> sessions <--> agents: fence, task-engine --> runtimes (ground truth of containers)
//! safety checks under faults --> all faults are repaired --> the system must converge within a minute
//! ```
//!
//! The simulation runs the production code for the state, placement, reconciliation, the task lifecycle,
//! assignments, heartbeat timeouts, watches and snapshot encoding. It models Raft (as one log that a quorum
//! can append to), the network, disks, clocks and containers.
//!
//! **Invariants**
//! - A seed reproduces a run bit for bit on every host, and [`Outcome::digest`] hashes everything that
//!   happened.
//! - Invariants are checked after every step, and a violation is reported by name
//!   ([`Violation::invariant`](barque_seed_runner::Violation::invariant)).
//!
//! **Not here**: Raft, gRPC and disks under faults (their own crates' tests, `chaos-tests`); real containers
//! (`barque-runtime`).
//!
//! **Modules**
//! - `world` drives time and events; `fault` schedules faults.
//! - `log`, `master` and `driver` are the control plane; `agent` and `machine` are the instances.
//! - `user` and `watch` generate requests.
//! - `ledger`, `oracle` and `guarantees` check the invariants of the log, machines and services.
//!
//! The seeded defects that the simulation must find are in `chaos-tests/mutants`. `barque-buggify` makes rare
//! code paths frequent.

mod agent;
mod driver;
mod fault;
mod guarantees;
mod ledger;
mod log;
mod machine;
mod master;
mod oracle;
mod user;
mod watch;
mod world;

use barque_seed_runner::Outcome;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// Runs the simulation for `seed`, injecting faults for `span` or for a duration derived from the seed. If
/// `trace` is set, prints events to standard output.
#[must_use]
pub fn run(seed: u64, span: Option<Duration>, trace: bool) -> Outcome {
    let mut world = world::World::new(seed, trace);
    let result = catch_unwind(AssertUnwindSafe(|| world.run_to_end(span)));
    if let Err(panic) = result {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
        world.violate("nothing panics", text.to_owned());
    }
    world.outcome(seed)
}
