//! Command-line options of `barque dev`.

use clap::{Args, ValueEnum};
use std::net::IpAddr;
use std::path::PathBuf;

/// Options of `barque dev`.
#[derive(Debug, Clone, Args)]
pub(crate) struct DevOptions {
    /// Where everything is kept; starting again on it continues where it was [default: ~/.barque/dev]
    #[arg(long, value_name = "DIR", env = "BARQUE_DEV_DATA_DIR")]
    pub(super) data_dir: Option<PathBuf>,
    /// How many masters
    #[arg(long, default_value_t = 3, value_parser = masters)]
    pub(super) masters: u16,
    /// How many agents
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(0..=50))]
    pub(super) agents: u16,
    /// What runs containers; auto takes the best that works here and says why
    #[arg(long, value_enum, default_value_t = RuntimeName::Auto)]
    pub(super) runtime: RuntimeName,
    /// First of the ports that are used
    #[arg(long, value_name = "PORT", default_value_t = 7010, value_parser = clap::value_parser!(u16).range(1024..=65000))]
    pub(super) ports_from: u16,
    /// Where the masters listen, for who puts a proxy of his own before them: all are told to reach them at 127.0.0.1
    #[arg(long, value_name = "ADDRESS")]
    pub(super) listen: Option<IpAddr>,
    /// Account of the ARNs
    #[arg(long, default_value = "000000000000", value_parser = account)]
    pub(super) account: String,
    /// Region of the ARNs and zones
    #[arg(long, default_value = "us-east-1")]
    pub(super) region: String,
    /// Deploy a small web service from an image that is made on the spot
    #[arg(long)]
    pub(super) demo: bool,
    /// Encrypt every connection and ask everybody who he is, as between machines
    #[arg(long)]
    pub(super) tls: bool,
    /// Silence after which an agent counts as lost, and its tasks run elsewhere
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 8000, value_parser = clap::value_parser!(u64).range(2000..))]
    pub(super) lost_after_ms: u64,
    /// Host paths that tasks may mount although they are denied by default: the agents' `tasks.allowed_paths`
    #[arg(long, value_name = "PATH,...", value_delimiter = ',')]
    pub(super) allowed_paths: Vec<PathBuf>,
    /// Leave a process that dies dead: for people who break things on purpose
    #[arg(long)]
    pub(super) no_restart: bool,
}

/// What runs containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RuntimeName {
    /// The best that works here.
    Auto,
    /// Barque's own: no daemon.
    Oci,
    /// A Docker Engine.
    Docker,
    /// No containers at all: simulated ones.
    Sim,
}

impl RuntimeName {
    /// As on the command line.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Oci => "oci",
            Self::Docker => "docker",
            Self::Sim => "sim",
        }
    }
}

fn masters(text: &str) -> Result<u16, OptionError> {
    match text.parse() {
        Ok(count @ (1 | 3 | 5 | 7)) => Ok(count),
        _ => Err(OptionError::Masters),
    }
}

fn account(text: &str) -> Result<String, OptionError> {
    if text.len() == 12 && text.bytes().all(|b| b.is_ascii_digit()) {
        Ok(text.to_owned())
    } else {
        Err(OptionError::Account)
    }
}

/// An option of `barque dev` is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum OptionError {
    #[error("expected 1, 3, 5 or 7: an even number of masters tolerates no additional failures")]
    Masters,
    #[error("an account ID must have 12 digits")]
    Account,
}
