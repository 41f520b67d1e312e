//! How fast Barque is: its pure crates on a fleet in memory, three masters beside three members of etcd, its services beside Docker
//! Swarm's, its runtimes beside Docker and runc, its calls, and thousands of instances; and what it takes while nothing happens.
//!
//! `cargo xtask bench [SUITE..] [--quick] [--json FILE] [--plot FILE]`. What was measured, and how to read it: `README.md` beside this.
//! No test asserts a time: a machine that is busy with something else would fail it.

mod api;
mod control;
mod decisions;
mod encryption;
mod engine;
mod entries;
mod fleet;
mod footprint;
mod instances;
mod load;
mod measure;
mod peers;
mod plans;
mod plot;
mod population;
mod processes;
mod restart;
mod sitting;
mod start;
mod swarm;
mod tasks;
mod trace;

use clap::{Args, Parser, ValueEnum};
use measure::Measure;
use sitting::Sitting;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;

/// Benchmarks of placement, state and plans, and of masters beside etcd.
#[derive(Parser)]
struct Arguments {
    /// What to measure; everything if nothing is named.
    suites: Vec<Suite>,
    #[command(flatten)]
    wanted: Wanted,
    /// Also write the figures as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Where the figures are drawn, as SVG [default: bench.svg beside this program]
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Suite {
    /// Decisions where a task goes.
    Placement,
    /// Entries applied to the state.
    State,
    /// Plans for services.
    Reconcile,
    /// GPUs allocated in a replay of a published trace.
    Gpu,
    /// Replicated writes and linearizable reads, beside etcd.
    Writes,
    /// The time without writes after the leader was killed or told to stop, beside etcd and Swarm.
    Failover,
    /// Writes to a master's log, encrypted and not.
    Encryption,
    /// Containers started through both runtimes, beside `docker run` and runc.
    Start,
    /// Memory and processor time of masters, and of an agent with twenty tasks, while nothing happens.
    Footprint,
    /// Thousands of simulated instances on three masters, with tasks.
    Fleet,
    /// Services beside Docker Swarm's, on the same Engine.
    Tasks,
    /// Calls of the AWS endpoint and of gRPC, with 100 000 tasks in the state.
    Api,
}

/// What is to be measured, and how much of it.
#[derive(Args)]
struct Wanted {
    /// Less of it: for a first look.
    #[arg(long)]
    quick: bool,
    /// Other sizes than usual: of what grows in `fleet`, tasks of `tasks`, `api` and `footprint`, clients of `writes`.
    #[arg(long, value_name = "COUNT,..", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    sizes: Vec<u32>,
    /// Of so many rounds of `writes`, `tasks`, `fleet` and `api` the median counts [default: 3; 1 with --quick]
    #[arg(long, value_name = "COUNT")]
    rounds: Option<NonZeroUsize>,
    /// What grows in `fleet`.
    #[arg(long, value_name = "WHAT,..", value_delimiter = ',', default_value = "instances")]
    growing: Vec<instances::Growing>,
    /// Calls that `api` makes; all if none is named.
    #[arg(long, value_name = "CALL,..", value_delimiter = ',')]
    calls: Vec<api::Operation>,
    /// Folder of the openb trace (Weng et al., 2023): node list, pod list and published results.
    #[arg(long, value_name = "FOLDER")]
    trace: Option<PathBuf>,
    /// The `barque` that is measured; else the one beside this program.
    #[arg(long = "barque", value_name = "PROGRAM")]
    program: Option<PathBuf>,
}

impl Wanted {
    /// The sizes that were asked for, else these.
    fn sizes(&self, usual: &[u32]) -> Vec<u32> {
        if self.sizes.is_empty() { usual.to_vec() } else { self.sizes.clone() }
    }

    /// Of so many the median counts.
    fn rounds(&self) -> usize {
        self.rounds.map_or(if self.quick { 1 } else { 3 }, NonZeroUsize::get)
    }
}

impl Suite {
    fn measure(self, wanted: &Wanted) -> Result<Vec<Measure>, peers::Missing> {
        match self {
            Self::Placement => Ok(decisions::measure(wanted.quick)),
            Self::State => Ok(entries::measure(wanted.quick)),
            Self::Reconcile => Ok(plans::measure(wanted.quick)),
            Self::Gpu => {
                let folder = wanted.trace.as_deref().ok_or("no folder is given with --trace")?;
                trace::measure(folder, wanted.quick).map_err(|error| error.to_string())
            }
            Self::Writes => peers::writes(wanted),
            Self::Failover => peers::failover(wanted),
            Self::Encryption => encryption::measure(wanted),
            Self::Start => start::measure(wanted),
            Self::Footprint => footprint::measure(wanted),
            Self::Fleet => instances::measure(wanted),
            Self::Tasks => tasks::measure(wanted),
            Self::Api => api::measure(wanted),
        }
    }
}

fn main() -> ExitCode {
    let Arguments { suites, wanted, json, plot } = Arguments::parse();
    let suites = if suites.is_empty() { Suite::value_variants() } else { &suites };
    let measure = |suite: &Suite| {
        suite
            .measure(&wanted)
            .inspect_err(|missing| eprintln!("{suite:?}: left out: {missing}"))
            .unwrap_or_default()
    };
    let (sitting, measures) = Sitting::of(|| suites.iter().flat_map(measure).collect::<Vec<_>>());
    print!("{sitting}\n\n{}", measure::table(&measures));
    let plot = plot.or_else(|| Some(std::env::current_exe().ok()?.with_file_name("bench.svg")));
    let mut exit = ExitCode::SUCCESS;
    for (path, text) in [(json, measure::json(&sitting, &measures)), (plot, plot::svg(&measures))] {
        let Some(path) = path else { continue };
        match std::fs::write(&path, text) {
            Ok(()) => eprintln!("written: {}", path.display()),
            Err(error) => {
                eprintln!("{}: {error}", path.display());
                exit = ExitCode::FAILURE;
            }
        }
    }
    exit
}
