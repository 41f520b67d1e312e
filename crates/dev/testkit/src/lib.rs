//! The logic world: masters, agents and containers in one thread, in virtual time, with everything going wrong.
//!
//! ```text
//! seed -> faults of this world, users, chance
//!   log --> replicas of the state --> leader: reconcile, placement --> log
//!              |                         ^ who is alive
//!              '--> sessions <--> agents: fence, task-engine --> runtimes (the truth about containers)
//! safety (faults) --> everything is mended --> within a minute all that is desired is so
//! ```
//!
//! Real are the state, placement, reconciliation, the life of tasks, what a session tells, what an agent follows, who counts
//! as lost, what watchers are told, and the encoding of snapshots. Played are Raft (one log that a majority can write), the network, disks, clocks
//! and containers.
//!
//! **Invariants**
//! - A seed gives the same world, bit for bit, on every machine: [`Outcome::digest`] is a fold of all that happened.
//! - What must hold is checked after every step, under its name ([`Violation::invariant`](barque_seed_runner::Violation::invariant)).
//!
//! **Not here**: Raft, gRPC and disks under faults (their own crates' tests, `chaos-tests`); real containers (`runtime`).
//!
//! Map: `world` time and events, `fault` what may go wrong, `log` and `master` the control plane, `driver` its leader,
//! `agent` and `machine` the other side, `ledger` what must hold of the log and `oracle` of machines, `guarantees` what users of services rely on,
//! `user` and `watch` people. The defects that
//! must be found here are in `chaos-tests/mutants`, and what the code does seldom, and here often, in `barque-buggify`.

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
