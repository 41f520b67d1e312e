//! Command-line options that all suites share.

use crate::api;
use clap::{Args, ValueEnum};
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// What is to be measured, and how much of it.
#[derive(Args)]
pub(crate) struct Wanted {
    /// Less of it: for a first look.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Other sizes than usual: of what grows in `fleet`, tasks of `tasks`, `api` and `footprint`, clients of `writes`.
    #[arg(long, value_name = "COUNT,..", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) sizes: Vec<u32>,
    /// Of so many rounds of `writes`, `tasks`, `fleet` and `api` the median counts [default: 3; 1 with --quick]
    #[arg(long, value_name = "COUNT")]
    pub(crate) rounds: Option<NonZeroUsize>,
    /// What grows in `fleet`.
    #[arg(long, value_name = "WHAT,..", value_delimiter = ',', default_value = "instances")]
    pub(crate) growing: Vec<Growing>,
    /// Calls that `api` makes; all if none is named.
    #[arg(long, value_name = "CALL,..", value_delimiter = ',')]
    pub(crate) calls: Vec<api::Operation>,
    /// Folder of the openb trace (Weng et al., 2023): node list, pod list and published results.
    #[arg(long, value_name = "FOLDER")]
    pub(crate) trace: Option<PathBuf>,
    /// The `barque` that is measured; else the one beside this program.
    #[arg(long = "barque", value_name = "PROGRAM")]
    pub(crate) program: Option<PathBuf>,
}

impl Wanted {
    /// The sizes that were asked for, else these.
    pub(crate) fn sizes(&self, usual: &[u32]) -> Vec<u32> {
        if self.sizes.is_empty() { usual.to_vec() } else { self.sizes.clone() }
    }

    /// Of so many the median counts.
    pub(crate) fn rounds(&self) -> usize {
        self.rounds.map_or(if self.quick { 1 } else { 3 }, NonZeroUsize::get)
    }
}

/// What there is more of from fleet to fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Growing {
    /// Instances, each with two tasks.
    Instances,
    /// Tasks, on 5 000 instances.
    Tasks,
    /// Services, which share 10 000 tasks on 1 000 instances.
    Services,
}
