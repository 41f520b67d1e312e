//! Runs a deterministic simulator over a range of seeds and prints the results. `barque-testkit` and `barque-simulation` share it.
//!
//! **Invariants**
//! - The first seed, and every hundredth after it, runs twice unless `--fail-fast` is set. Different outcomes count as a violation.
//! - A violation is printed as `seed N at T ms: INVARIANT: DETAILS`. `xtask` parses this line.
//! - The outcomes and their combined digest do not depend on the number of threads.
//!
//! **Not here**: the simulators and the invariants that they check, except for the shared [`bank`] workload.

pub mod bank;

use clap::Args;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZero;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Result of one simulation run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// Seed of the run.
    pub seed: u64,
    /// Hash of everything that happened.
    pub digest: u64,
    /// Duration of the run in virtual time.
    pub simulated_ms: u64,
    /// Time to converge after all faults were repaired.
    pub healed_after_ms: u64,
    /// Number of injected faults, by kind.
    pub faults: BTreeMap<String, u64>,
    /// The first invariant violation, if any.
    pub violation: Option<Violation>,
}

/// An invariant violation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// Virtual time of the violation.
    pub at_ms: u64,
    /// The invariant that was violated.
    pub invariant: String,
    /// What was observed instead.
    pub found: String,
}

/// Command-line options of a run over many seeds.
#[derive(Debug, Clone, Copy, Args)]
pub struct RunOptions {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Exit at the first violation of an invariant, and run no seed twice.
    #[arg(long)]
    fail_fast: bool,
}

/// Calls `simulate` for `seeds` consecutive seeds in parallel, prints violations and a summary, and returns the outcomes in seed order.
/// With `--fail-fast`, a violation ends the process with status 1.
///
/// # Panics
/// If `simulate` panics.
pub fn run_all(
    seeds: u64,
    options: RunOptions,
    threads_per_core: usize,
    simulate: impl Fn(u64) -> Outcome + Sync,
) -> Vec<Outcome> {
    let RunOptions { from, fail_fast } = options;
    let next = AtomicU64::new(from);
    let end = from + seeds;
    let started = Instant::now();
    let work = || {
        let mut outcomes = Vec::new();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end {
                return outcomes;
            }
            let mut outcome = simulate(seed);
            let is_checked = !fail_fast && (seed - from).is_multiple_of(100);
            if is_checked && simulate(seed) != outcome {
                let at_ms = 0;
                let invariant = "a seed is deterministic".to_owned();
                outcome.violation =
                    Some(Violation { at_ms, invariant, found: "the second run differed".to_owned() });
            }
            if let Some(Violation { at_ms, invariant, found }) = &outcome.violation {
                println!("seed {seed} at {at_ms} ms: {invariant}: {found}");
                if fail_fast {
                    // The other threads cannot be interrupted, and their seeds may need minutes.
                    std::process::exit(1);
                }
            }
            outcomes.push(outcome);
        }
    };
    let threads = threads_per_core * std::thread::available_parallelism().map_or(1, NonZero::get);
    let mut outcomes: Vec<Outcome> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().expect("a simulator reports a panic as a violation"))
            .collect()
    });
    outcomes.sort_by_key(|outcome| outcome.seed);
    summarise(&outcomes, started.elapsed());
    outcomes
}

/// Returns failure if any outcome has a violation.
#[must_use]
pub fn exit_code(outcomes: &[Outcome]) -> ExitCode {
    if outcomes.iter().all(|outcome| outcome.violation.is_none()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn summarise(outcomes: &[Outcome], elapsed: Duration) {
    let simulated_h = outcomes.iter().map(|outcome| outcome.simulated_ms).sum::<u64>() as f64 / 3_600_000.0;
    let mut faults: BTreeMap<&str, u64> = BTreeMap::new();
    for (fault, count) in outcomes.iter().flat_map(|outcome| &outcome.faults) {
        *faults.entry(fault).or_default() += count;
    }
    let digest = outcomes.iter().fold(0_u64, |digest, outcome| digest.rotate_left(5) ^ outcome.digest);
    let violations = outcomes.iter().filter(|outcome| outcome.violation.is_some()).count();
    let slowest_ms = outcomes.iter().map(|outcome| outcome.healed_after_ms).max().unwrap_or_default();
    let seeds = outcomes.len();
    let elapsed_s = elapsed.as_secs_f64();
    println!(
        "{seeds} seeds, {simulated_h:.2} simulated hours in {elapsed_s:.1} s: {:.1} simulated hours per hour",
        simulated_h * 3600.0 / elapsed_s
    );
    for (fault, count) in faults {
        println!("  {count:>8} {fault}");
    }
    println!(
        "converged within {} s; digest {digest:016x}; violations: {violations}",
        slowest_ms.div_ceil(1000)
    );
}
