//! Benchmarks for Barque: the pure crates on an in-memory fleet, masters against etcd, services against
//! Docker Swarm, runtimes against Docker and runc, API latency, large fleets and idle footprint.
//!
//! Run with `cargo xtask bench [SUITE..] [--quick] [--json FILE] [--plot FILE]`. The crate's `README.md` has
//! results and explains them. No test asserts a duration, because it would fail on a busy host.

mod api;
mod control;
mod daemon;
mod decisions;
mod encryption;
mod engine;
mod entries;
mod fleet;
mod footprint;
mod growth;
mod instances;
mod kubernetes;
mod load;
mod measure;
mod nomad;
mod options;
mod peers;
mod plans;
mod plot;
mod population;
mod processes;
mod pull;
mod restart;
mod run_info;
mod start;
mod subprocess;
mod summary;
mod swarm;
mod tasks;
mod trace;

use crate::options::BenchOptions;
use anyhow::Context;
use clap::{Parser, ValueEnum};
use measure::Measure;
use run_info::RunInfo;
use std::path::PathBuf;
use summary::Recorded;

/// Benchmarks for placement, state, reconciliation and complete installations.
#[derive(Parser)]
struct Arguments {
    /// Suites to run; defaults to all, or to none with --include.
    suites: Vec<Suite>,
    #[command(flatten)]
    options: BenchOptions,
    /// Also write the results as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Output file for the SVG plot [default: bench.svg next to this binary]
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    /// Also plot Barque's ratios to other systems as SVG.
    #[arg(long, value_name = "FILE")]
    summary: Option<PathBuf>,
    /// Add the comparisons in the --json files of earlier runs to the summary.
    #[arg(long, value_name = "FILE,..", value_delimiter = ',')]
    include: Vec<PathBuf>,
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
    /// Cold pulls of an image by one agent and by three, compared with Docker.
    Pull,
    /// Idle memory and CPU of the masters and of an agent with twenty tasks.
    Footprint,
    /// Thousands of simulated instances on three masters, with tasks.
    Fleet,
    /// Counted operations and instructions of the control plane, as the fleet grows.
    Growth,
    /// Services, compared with Docker Swarm on the same daemon.
    Tasks,
    /// Time to start 100 tasks on the `oci` runtime, compared with `--baseline`.
    ScaleUp,
    /// AWS and gRPC API calls, with 100 000 tasks in the state.
    Api,
    /// API throughput, task start, failover and idle memory, compared with Nomad.
    Nomad,
    /// Placement of 10 000 tasks on 5 000 instances, compared with kube-scheduler.
    Kubernetes,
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
            Self::Pull => pull::measure(options),
            Self::Footprint => footprint::measure(options),
            Self::Fleet => instances::measure(options),
            Self::Growth => growth::measure(options),
            Self::Tasks => tasks::measure(options),
            Self::ScaleUp => tasks::scale_up::measure(options),
            Self::Api => api::measure(options),
            Self::Nomad => nomad::measure(options),
            Self::Kubernetes => kubernetes::measure(options),
        }
    }
}

fn main() -> anyhow::Result<()> {
    let Arguments { suites, options, json, plot, summary, include } = Arguments::parse();
    let mut comparisons = Vec::new();
    for path in &include {
        let recorded = Recorded::read(path)?;
        println!("{}: {}\n", path.display(), recorded.run_info);
        if recorded.comparisons.is_empty() {
            eprintln!("{} has no comparisons with other systems", path.display());
        }
        comparisons.extend(recorded.comparisons);
    }
    let suites = if suites.is_empty() && include.is_empty() { Suite::value_variants() } else { &suites };
    let measure = |suite: &Suite| {
        suite
            .measure(&options)
            .inspect_err(|reason| eprintln!("{suite:?}: left out: {reason:#}"))
            .unwrap_or_default()
    };
    let mut files = Vec::new();
    if !suites.is_empty() {
        let (run_info, measures) = RunInfo::record(|| suites.iter().flat_map(measure).collect::<Vec<_>>());
        print!("{run_info}\n\n{}", measure::table(&measures));
        comparisons.extend(summary::comparisons(&measures));
        let plot = plot.or_else(|| Some(std::env::current_exe().ok()?.with_file_name("bench.svg")));
        files.extend([(json, measure::json(&run_info, &measures)), (plot, plot::svg(&measures))]);
    }
    if !comparisons.is_empty() {
        print!("\n{}", summary::table(&comparisons));
    }
    files.push((summary, plot::ratios::svg(&comparisons)));
    for (path, text) in files {
        let Some(path) = path else { continue };
        std::fs::write(&path, text).with_context(|| format!("failed to write {}", path.display()))?;
        eprintln!("wrote {}", path.display());
    }
    Ok(())
}
