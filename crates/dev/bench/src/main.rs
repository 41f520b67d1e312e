//! Benchmarks for Barque: the pure crates on an in-memory fleet, masters against etcd, services against
//! Docker Swarm, runtimes against Docker and runc, API latency, large fleets and idle footprint.
//!
//! Run with `cargo xtask bench [SUITE..] [--quick] [--json FILE] [--plot FILE]`. The crate's `README.md` has
//! results and explains them. No test asserts a duration, because it would fail on a busy host.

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
mod run_info;
mod start;
mod subprocess;
mod swarm;
mod tasks;
mod trace;

use crate::options::BenchOptions;
use anyhow::Context;
use clap::{Parser, ValueEnum};
use measure::Measure;
use run_info::RunInfo;
use std::path::PathBuf;
use std::process::ExitCode;

/// Benchmarks for placement, state, reconciliation and complete installations.
#[derive(Parser)]
struct Arguments {
    /// Suites to run; defaults to all.
    suites: Vec<Suite>,
    #[command(flatten)]
    options: BenchOptions,
    /// Also write the results as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Output file for the SVG plot [default: bench.svg next to this binary]
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Suite {
    /// Task placement decisions.
    Placement,
    /// Entries applied to the state.
    State,
    /// Service reconciliation plans.
    Reconcile,
    /// GPUs allocated in a replay of a published trace.
    Gpu,
    /// Replicated writes and linearizable reads, compared with etcd.
    Writes,
    /// Write downtime after the leader is killed or stopped, compared with etcd and Swarm.
    Failover,
    /// Raft log writes with and without encryption.
    Encryption,
    /// Container start time of both runtimes, compared with `docker run` and runc.
    Start,
    /// Idle memory and CPU of the masters and of an agent with twenty tasks.
    Footprint,
    /// Thousands of simulated instances on three masters, with tasks.
    Fleet,
    /// Services, compared with Docker Swarm on the same daemon.
    Tasks,
    /// Time to start 100 tasks on the `oci` runtime, compared with `--baseline`.
    ScaleUp,
    /// AWS and gRPC API calls, with 100 000 tasks in the state.
    Api,
}

impl Suite {
    fn measure(self, options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
        match self {
            Self::Placement => Ok(decisions::measure(options.quick)),
            Self::State => Ok(entries::measure(options.quick)),
            Self::Reconcile => Ok(plans::measure(options.quick)),
            Self::Gpu => {
                let directory =
                    options.trace.as_deref().context("no trace directory was given with --trace")?;
                trace::measure(directory, options.quick).map_err(anyhow::Error::from)
            }
            Self::Writes => peers::writes(options),
            Self::Failover => peers::failover(options),
            Self::Encryption => encryption::measure(options),
            Self::Start => start::measure(options),
            Self::Footprint => footprint::measure(options),
            Self::Fleet => instances::measure(options),
            Self::Tasks => tasks::measure(options),
            Self::ScaleUp => tasks::scale_up::measure(options),
            Self::Api => api::measure(options),
        }
    }
}

fn main() -> ExitCode {
    let Arguments { suites, options, json, plot } = Arguments::parse();
    let suites = if suites.is_empty() { Suite::value_variants() } else { &suites };
    let measure = |suite: &Suite| {
        suite
            .measure(&options)
            .inspect_err(|reason| eprintln!("{suite:?}: left out: {reason:#}"))
            .unwrap_or_default()
    };
    let (sitting, measures) = RunInfo::record(|| suites.iter().flat_map(measure).collect::<Vec<_>>());
    print!("{sitting}\n\n{}", measure::table(&measures));
    let plot = plot.or_else(|| Some(std::env::current_exe().ok()?.with_file_name("bench.svg")));
    let mut exit = ExitCode::SUCCESS;
    for (path, text) in [(json, measure::json(&sitting, &measures)), (plot, plot::svg(&measures))] {
        let Some(path) = path else { continue };
        match std::fs::write(&path, text) {
            Ok(()) => eprintln!("wrote {}", path.display()),
            Err(error) => {
                eprintln!("{}: {error}", path.display());
                exit = ExitCode::FAILURE;
            }
        }
    }
    exit
}
