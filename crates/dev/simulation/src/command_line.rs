//! Runs the simulation for many seeds, or replays one verbosely.

use std::collections::BTreeMap;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use barque_seed_runner::{Outcome, RunOptions, Violation, exit_code, run_all};
use clap::{Args, Parser, Subcommand};
use rustix::process::{Signal, set_parent_process_death_signal};
use tracing_subscriber::EnvFilter;

use crate::{Reads, SharedScenario, simulate};

/// Full-stack deterministic simulation of Barque.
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
        #[arg(long, default_value_t = 20)]
        seeds: u64,
        #[command(flatten)]
        options: RunOptions,
        #[command(flatten)]
        kind: Parameters,
    },
    /// Replay one seed and print its events. Set RUST_LOG to also see the masters' logs.
    Replay {
        /// Seed to replay.
        seed: u64,
        #[command(flatten)]
        kind: Parameters,
    },
    /// Run one seed and print only its outcome.
    #[command(hide = true)]
    World {
        seed: u64,
        #[command(flatten)]
        kind: Parameters,
    },
}

/// Simulation parameters other than the seed.
#[derive(Debug, Clone, Copy, Args)]
struct Parameters {
    /// Duration of fault injection, in simulated seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    #[command(flatten)]
    reads: Reads,
}

/// Runs the command in the process's arguments. `scenario` returns the scenario of a seed.
pub fn main(scenario: fn(u64) -> SharedScenario) -> ExitCode {
    let outcomes = match Arguments::parse().command {
        // Two simulations per core, because their threads block on each other and on the disk.
        Task::Run { seeds, options, kind } => run_all(seeds, options, 2, |seed| run_in_child(seed, kind)),
        Task::Replay { seed, kind } => vec![run_in_process(seed, kind, scenario(seed), true)],
        Task::World { seed, kind } => {
            // The parent exits early with `--fail-fast`. If this call fails, the seed merely runs to its end.
            let _ = set_parent_process_death_signal(Some(Signal::KILL));

            let outcome = run_in_process(seed, kind, scenario(seed), false);
            println!("{}", serde_json::to_string(&outcome).unwrap_or_default());
            return ExitCode::SUCCESS;
        }
    };
    exit_code(&outcomes)
}

/// Runs one simulation in this process.
fn run_in_process(seed: u64, kind: Parameters, scenario: SharedScenario, is_verbose: bool) -> Outcome {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("off"));
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    let dir = tempfile::tempdir().expect("a temporary directory should be created");
    let outcome =
        simulate(seed, Duration::from_secs(kind.seconds), kind.reads, scenario, dir.path(), is_verbose);
    if is_verbose {
        println!("{outcome:#?}");
    }
    outcome
}

/// Runs one simulation in a child process.
fn run_in_child(seed: u64, kind: Parameters) -> Outcome {
    let mut program = Command::new(std::env::current_exe().unwrap_or_else(|_| "barque-simulation".into()));
    program
        .args(["world", &seed.to_string(), "--seconds", &kind.seconds.to_string()])
        .args(kind.reads.arguments());
    let output = program.stdin(Stdio::null()).stderr(Stdio::null()).output();
    let reported = output.as_ref().ok().and_then(|output| serde_json::from_slice(&output.stdout).ok());
    reported.unwrap_or_else(|| {
        let found = match output {
            Ok(output) => output.status.to_string(),
            Err(error) => error.to_string(),
        };
        let violation =
            Violation { at_ms: 0, invariant: "a simulation terminates normally".to_owned(), found };
        let digest = 0;
        let faults = BTreeMap::new();
        Outcome { seed, digest, simulated_ms: 0, healed_after_ms: 0, faults, violation: Some(violation) }
    })
}
