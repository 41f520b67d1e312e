//! Runs logic worlds from a terminal: many seeds, or one again and aloud. `cargo xtask chaos` calls it.

use barque_seed_runner::{Outcome, RunOptions, exit_code, run_all};
use barque_testkit::run;
use clap::{Args, Parser, Subcommand};
use std::process::ExitCode;
use std::time::Duration;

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
        #[command(flatten)]
        options: RunOptions,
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
        Task::Run { seeds, options, kind } => run_all(seeds, options, 1, |seed| kind.world(seed, false)),
        Task::Replay { seed, kind } => vec![kind.world(seed, true)],
    };
    exit_code(&outcomes)
}

impl Kind {
    fn world(self, seed: u64, trace: bool) -> Outcome {
        run(seed, self.seconds.map(Duration::from_secs), trace)
    }
}
