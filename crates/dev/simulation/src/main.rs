//! Lives through whole worlds from a terminal: many seeds, or one again and aloud. `cargo xtask chaos run --full-stack` calls it.

use std::collections::BTreeMap;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use barque_seed_runner::{Outcome, RunOptions, Violation, exit_code, run_all};
use barque_simulation::live;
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
        #[command(flatten)]
        options: RunOptions,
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
        // Two simulations per core, because their threads block on each other and on the disk.
        Task::Run { seeds, options, kind } => run_all(seeds, options, 2, |seed| apart(seed, kind)),
        Task::Replay { seed, kind } => vec![world(seed, kind, true)],
        Task::World { seed, kind } => {
            let outcome = world(seed, kind, false);
            println!("{}", serde_json::to_string(&outcome).unwrap_or_default());
            return ExitCode::SUCCESS;
        }
    };
    exit_code(&outcomes)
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
