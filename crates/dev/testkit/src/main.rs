//! Runs the logic simulation for many seeds, or replays one verbosely. Invoked by `cargo xtask chaos`.

use barque_seed_runner::{Outcome, RunOptions, exit_code, run_all};
use barque_testkit::run;
use clap::{Args, Parser, Subcommand};
use std::process::ExitCode;
use std::time::Duration;

/// Deterministic logic simulation of Barque.
#[derive(Parser)]
#[command(args_override_self = true)]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run many seeds.
    Run {
        /// Number of seeds.
        #[arg(long, default_value_t = 200)]
        seeds: u64,
        #[command(flatten)]
        options: RunOptions,
        #[command(flatten)]
        kind: Parameters,
    },
    /// Replay one seed and print its events.
    Replay {
        /// Seed to replay.
        seed: u64,
        #[command(flatten)]
        kind: Parameters,
    },
}

/// Simulation parameters other than the seed.
#[derive(Clone, Copy, Args)]
struct Parameters {
    /// Duration of fault injection in simulated seconds; by default 20 to 120, depending on the seed.
    #[arg(long)]
    seconds: Option<u64>,
}

fn main() -> ExitCode {
    let outcomes = match Arguments::parse().command {
        Task::Run { seeds, options, kind } => run_all(seeds, options, 1, |seed| kind.simulate(seed, false)),
        Task::Replay { seed, kind } => vec![kind.simulate(seed, true)],
    };
    exit_code(&outcomes)
}

impl Parameters {
    fn simulate(self, seed: u64, trace: bool) -> Outcome {
        run(seed, self.seconds.map(Duration::from_secs), trace)
    }
}
