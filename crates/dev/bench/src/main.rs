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
mod options;
mod peers;
mod plans;
mod plot;
mod population;
mod processes;
mod restart;
mod sitting;
mod start;
mod subprocess;
mod swarm;
mod tasks;
mod trace;

use crate::options::Wanted;
use anyhow::Context;
use clap::{Parser, ValueEnum};
use measure::Measure;
use sitting::Sitting;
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

impl Suite {
    fn measure(self, wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
        match self {
            Self::Placement => Ok(decisions::measure(wanted.quick)),
            Self::State => Ok(entries::measure(wanted.quick)),
            Self::Reconcile => Ok(plans::measure(wanted.quick)),
            Self::Gpu => {
                let folder = wanted.trace.as_deref().context("no folder is given with --trace")?;
                trace::measure(folder, wanted.quick).map_err(anyhow::Error::from)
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
            .inspect_err(|missing| eprintln!("{suite:?}: left out: {missing:#}"))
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
