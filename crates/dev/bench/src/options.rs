//! Command-line options that all suites share.

use crate::api;
use clap::{Args, ValueEnum};
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// Options shared by the suites.
#[derive(Args)]
pub(crate) struct BenchOptions {
    /// Run a shorter version.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Override the sizes: the scaled dimension for `fleet` and `growth`, tasks for `tasks`, `nomad`, `api` and `footprint`,
    /// nodes for `kubernetes`, clients for `writes`, megabytes of the image for `pull`.
    #[arg(long, value_name = "COUNT,..", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) sizes: Vec<u32>,
    /// Rounds, of which the median is reported, in the suites that repeat [default: 3; 1 with --quick]
    #[arg(long, value_name = "COUNT")]
    pub(crate) rounds: Option<NonZeroUsize>,
    /// Dimensions to scale in `fleet`.
    #[arg(long, value_name = "WHAT,..", value_delimiter = ',', default_value = "instances")]
    pub(crate) growing: Vec<Dimension>,
    /// Make `writes` compare lease reads with read index, instead of Barque with etcd.
    #[arg(long)]
    pub(crate) lease_reads: bool,
    /// What grows in `growth`; defaults to each in turn.
    #[arg(long, value_name = "WHAT,..", value_delimiter = ',')]
    pub(crate) axes: Vec<crate::growth::Axis>,
    /// Operations that `api` calls; defaults to all.
    #[arg(long, value_name = "CALL,..", value_delimiter = ',')]
    pub(crate) calls: Vec<api::Operation>,
    /// Simulated instances under the tasks of `api` and `footprint`.
    #[arg(long, value_name = "COUNT", default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) instances: u32,
    /// Client counts of `api`.
    #[arg(long, value_name = "COUNT,..", value_delimiter = ',', default_values_t = crate::peers::CLIENTS, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) clients: Vec<u32>,
    /// Directory of the openb trace (Weng et al., 2023): node list, pod list and published results.
    #[arg(long, value_name = "FOLDER")]
    pub(crate) trace: Option<PathBuf>,
    /// The `barque` binary to measure; defaults to the one next to this binary.
    #[arg(long = "barque", value_name = "PROGRAM")]
    pub(crate) program: Option<PathBuf>,
    /// Another `barque` binary, built with the same profile, that `scale-up` compares with.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) baseline: Option<PathBuf>,
}

impl BenchOptions {
    /// Returns the sizes from `--sizes`, or else `defaults`.
    pub(crate) fn sizes(&self, defaults: &[u32]) -> Vec<u32> {
        if self.sizes.is_empty() { defaults.to_vec() } else { self.sizes.clone() }
    }

    /// Returns the number of rounds.
    pub(crate) fn rounds(&self) -> usize {
        self.rounds.map_or(if self.quick { 1 } else { 3 }, NonZeroUsize::get)
    }
}

/// The dimension that is scaled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dimension {
    /// Instances, each with two tasks.
    Instances,
    /// Tasks, on 5 000 instances.
    Tasks,
    /// Services, which share 10 000 tasks on 1 000 instances.
    Services,
}
