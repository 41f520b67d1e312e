//! Runs logic worlds from a terminal: many seeds, or one again and aloud. `cargo xtask chaos` calls it.

use barque_testkit::{Outcome, run};
use clap::{Args, Parser, Subcommand};
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Logic worlds of Barque.
#[derive(Parser)]
#[command(args_override_self = true)]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Live through the worlds of many seeds.
    Run {
        /// How many.
        #[arg(long, default_value_t = 200)]
        seeds: u64,
        /// The first one.
        #[arg(long, default_value_t = 1)]
        from: u64,
        /// Stop at the first seed that violates an invariant.
        #[arg(long)]
        fail_fast: bool,
        #[command(flatten)]
        kind: Kind,
    },
    /// Live through one world again, and tell what happens.
    Replay {
        /// Its seed.
        seed: u64,
        #[command(flatten)]
        kind: Kind,
    },
}

/// What each world is like, besides its seed.
#[derive(Clone, Copy, Args)]
struct Kind {
    /// For how many seconds things go wrong, in the time of the world: 20 to 120 as a rule, as its seed says.
    #[arg(long)]
    seconds: Option<u64>,
}

fn main() -> ExitCode {
    let outcomes = match Arguments::parse().command {
        Task::Run { seeds, from, fail_fast, kind } => run_all(from, seeds, fail_fast, kind),
        Task::Replay { seed, kind } => vec![kind.world(seed, true)],
    };
    if outcomes.iter().all(|outcome| outcome.violation.is_none()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

impl Kind {
    fn world(self, seed: u64, trace: bool) -> Outcome {
        run(seed, self.seconds.map(Duration::from_secs), trace)
    }
}

/// Each core takes the next seed. One seed in a hundred is lived through twice, and must end alike.
fn run_all(from: u64, seeds: u64, fail_fast: bool, kind: Kind) -> Vec<Outcome> {
    let next = AtomicU64::new(from);
    let end = from + seeds;
    let begin = Instant::now();
    let work = || {
        let mut outcomes = Vec::new();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end {
                return outcomes;
            }
            let outcome = kind.world(seed, false);
            let is_checked = seed.is_multiple_of(100);
            assert!(!is_checked || kind.world(seed, false) == outcome, "seed {seed} has two worlds");
            if fail_fast && outcome.violation.is_some() {
                next.store(end, Ordering::Relaxed);
            }
            outcomes.push(outcome);
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let mut outcomes: Vec<Outcome> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a seed has one world")).collect()
    });
    outcomes.sort_by_key(|outcome| outcome.seed);
    summarise(&outcomes, begin.elapsed());
    outcomes
}

fn summarise(outcomes: &[Outcome], took: Duration) {
    for outcome in outcomes {
        if let Some(violation) = &outcome.violation {
            let (at_ms, invariant, found) = (violation.at_ms, violation.invariant, &violation.found);
            println!("seed {} at {at_ms} ms: {invariant}: {found}", outcome.seed);
        }
    }
    let simulated_h = outcomes.iter().map(|outcome| outcome.simulated_ms).sum::<u64>() as f64 / 3_600_000.0;
    let mut faults: BTreeMap<&str, u64> = BTreeMap::new();
    for (fault, count) in outcomes.iter().flat_map(|outcome| &outcome.faults) {
        *faults.entry(fault).or_default() += count;
    }
    let digest = outcomes.iter().fold(0_u64, |digest, outcome| digest.rotate_left(5) ^ outcome.digest);
    let violations = outcomes.iter().filter(|outcome| outcome.violation.is_some()).count();
    let slowest = outcomes.iter().map(|outcome| outcome.healed_after_ms).max().unwrap_or_default();
    let (seeds, took_s) = (outcomes.len(), took.as_secs_f64());
    println!(
        "{seeds} seeds, {simulated_h:.2} simulated hours in {took_s:.1} s: {:.1} simulated hours per hour",
        simulated_h * 3600.0 / took_s
    );
    for (fault, count) in faults {
        println!("  {count:>8} {fault}");
    }
    println!(
        "well again after {} s at the latest; digest {digest:016x}; violations: {violations}",
        slowest / 1000
    );
}
