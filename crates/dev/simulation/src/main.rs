//! Lives through whole worlds from a terminal: many seeds, or one again and aloud. `cargo xtask chaos run --full-stack` calls it.

use std::collections::BTreeMap;
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use barque_simulation::{Outcome, Violation, live};
use clap::{Args, Parser, Subcommand};
use tracing_subscriber::EnvFilter;

/// Whole worlds of Barque.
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
        #[arg(long, default_value_t = 20)]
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
    /// Live through one world again, and tell what happens. With RUST_LOG, masters tell too.
    Replay {
        /// Its seed.
        seed: u64,
        #[command(flatten)]
        kind: Kind,
    },
    /// Live through one world, and say only what became of it.
    #[command(hide = true)]
    World {
        seed: u64,
        #[command(flatten)]
        kind: Kind,
    },
}

/// What each world is like, besides its seed.
#[derive(Debug, Clone, Copy, Args)]
struct Kind {
    /// For how many seconds things go wrong, in the time of the world.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
}

fn main() -> ExitCode {
    let outcomes = match Arguments::parse().command {
        Task::Run { seeds, from, fail_fast, kind } => run_all(from, seeds, fail_fast, kind),
        Task::Replay { seed, kind } => vec![world(seed, kind, true)],
        Task::World { seed, kind } => {
            let outcome = world(seed, kind, false);
            println!("{}", serde_json::to_string(&outcome).unwrap_or_default());
            return ExitCode::SUCCESS;
        }
    };
    if outcomes.iter().all(|outcome| outcome.violation.is_none()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// The world of this process.
fn world(seed: u64, kind: Kind, is_loud: bool) -> Outcome {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("off"));
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    let dir = tempfile::tempdir().expect("there is a place for temporary files");
    let outcome = live(seed, Duration::from_secs(kind.seconds), dir.path(), is_loud);
    if is_loud {
        println!("{outcome:#?}");
    }
    outcome
}

/// Lives through a world in a process of its own.
fn apart(seed: u64, kind: Kind) -> Outcome {
    let mut program = Command::new(std::env::current_exe().unwrap_or_else(|_| "barque-simulation".into()));
    program.args(["world", &seed.to_string(), "--seconds", &kind.seconds.to_string()]);
    let ended = program.stdin(Stdio::null()).stderr(Stdio::null()).output();
    let said = ended.as_ref().ok().and_then(|ended| serde_json::from_slice(&ended.stdout).ok());
    said.unwrap_or_else(|| {
        let found = match ended {
            Ok(ended) => ended.status.to_string(),
            Err(error) => error.to_string(),
        };
        let violation = Violation { at_ms: 0, invariant: "a world comes to an end".to_owned(), found };
        let (digest, faults) = (0, BTreeMap::new());
        Outcome { seed, digest, simulated_ms: 0, healed_after_ms: 0, faults, violation: Some(violation) }
    })
}

/// Each of some threads takes the next seed. The first and then one in a hundred is lived through twice, and must end alike.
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
            let mut outcome = apart(seed, kind);
            let is_checked = (seed - from).is_multiple_of(100);
            if is_checked && apart(seed, kind) != outcome {
                let (at_ms, invariant) = (0, "a seed is the same world each time".to_owned());
                outcome.violation = Some(Violation { at_ms, invariant, found: "another one".to_owned() });
            }
            if let Some(Violation { at_ms, invariant, found }) = &outcome.violation {
                println!("seed {seed} at {at_ms} ms: {invariant}: {found}");
                if fail_fast {
                    next.store(end, Ordering::Relaxed);
                }
            }
            outcomes.push(outcome);
        }
    };
    // Threads of a world wait for each other and for the disk.
    let at_once = 2 * std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let mut outcomes: Vec<Outcome> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..at_once).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap_or_default()).collect()
    });
    outcomes.sort_by_key(|outcome| outcome.seed);
    summarise(&outcomes, begin.elapsed());
    outcomes
}

fn summarise(outcomes: &[Outcome], took: Duration) {
    let simulated_h = outcomes.iter().map(|outcome| outcome.simulated_ms).sum::<u64>() as f64 / 3_600_000.0;
    let mut faults: BTreeMap<&str, u64> = BTreeMap::new();
    for (fault, count) in outcomes.iter().flat_map(|outcome| &outcome.faults) {
        *faults.entry(fault).or_default() += count;
    }
    let digest = outcomes.iter().fold(0_u64, |digest, outcome| digest.rotate_left(5) ^ outcome.digest);
    let violations = outcomes.iter().filter(|outcome| outcome.violation.is_some()).count();
    let slowest_ms = outcomes.iter().map(|outcome| outcome.healed_after_ms).max().unwrap_or_default();
    let (seeds, took_s) = (outcomes.len(), took.as_secs_f64());
    println!(
        "{seeds} seeds, {simulated_h:.2} simulated hours in {took_s:.0} s: {:.1} simulated hours per hour",
        simulated_h * 3600.0 / took_s
    );
    for (fault, count) in faults {
        println!("  {count:>8} {fault}");
    }
    println!(
        "well again after {} s at the latest; digest {digest:016x}; violations: {violations}",
        slowest_ms.div_ceil(1000)
    );
}
