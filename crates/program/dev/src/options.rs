//! Command-line options of `barque dev`.

use clap::{Args, ValueEnum};
use std::net::IpAddr;
use std::path::PathBuf;

/// Options of `barque dev`.
#[derive(Debug, Clone, Args)]
pub struct DevOptions {
    /// Data directory; restarting with the same directory resumes the installation [default: ~/.barque/dev]
    #[arg(long, value_name = "DIR", env = "BARQUE_DEV_DATA_DIR")]
    pub(super) data_dir: Option<PathBuf>,
    /// Number of masters
    #[arg(long, default_value_t = 3, value_parser = parse_master_count)]
    pub(super) masters: u16,
    /// Number of agents
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(0..=50))]
    pub(super) agents: u16,
    /// Container runtime; auto selects the best available one and prints the reason
    #[arg(long, value_enum, default_value_t = RuntimeName::Auto)]
    pub(super) runtime: RuntimeName,
    /// First port of the range to use
    #[arg(long, value_name = "PORT", default_value_t = 7010, value_parser = clap::value_parser!(u16).range(1024..=65000))]
    pub(super) ports_from: u16,
    /// Bind address of the masters, for use behind your own proxy; they still advertise 127.0.0.1
    #[arg(long, value_name = "ADDRESS")]
    pub(super) listen: Option<IpAddr>,
    /// Account ID used in ARNs
    #[arg(long, default_value = "000000000000", value_parser = parse_account)]
    pub(super) account: String,
    /// Region used in ARNs and zone names; AWS clients must be configured for the same region
    #[arg(long, default_value = "us-east-1")]
    pub(super) region: String,
    /// Deploy a small web service from a locally built image
    #[arg(long)]
    pub(super) demo: bool,
    /// Encrypt and authenticate all connections, as in a multi-host installation
    #[arg(long)]
    pub(super) tls: bool,
    /// Heartbeat timeout, after which an agent is considered lost and its tasks are rescheduled
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 8000, value_parser = clap::value_parser!(u64).range(2000..))]
    pub(super) lost_after_ms: u64,
    /// How long a task without a health check must run to count as healthy (the masters' `healthy_after_s`)
    #[arg(long, value_name = "SECONDS", default_value_t = 3, env = "BARQUE_DEV_HEALTHY_AFTER", value_parser = clap::value_parser!(u32).range(..=3600))]
    pub(super) healthy_after_s: u32,
    /// Confirm reads with the leader's lease, which relies on the clock (the masters' `lease_reads`)
    #[arg(long)]
    pub(super) lease_reads: bool,
    /// Host paths that tasks may mount although they are denied by default (the agents'
    /// `tasks.allowed_paths`)
    #[arg(long, value_name = "PATH,...", value_delimiter = ',')]
    pub(super) allowed_paths: Vec<PathBuf>,
    /// Allow EKS to run Kubernetes nodes, which are privileged containers (the agents' `tasks.kubernetes_nodes`);
    /// requires root
    #[arg(long)]
    pub(super) kubernetes_nodes: bool,
    /// Execute the user data of Auto Scaling groups on this host, if an administrator wrote it
    #[arg(long)]
    pub(super) run_user_data: bool,
    /// The image in which Lambda functions from zip files run, such as `python3.13=IMAGE`; may be repeated
    #[arg(long = "function-runtime", value_name = "RUNTIME=IMAGE", value_parser = function_runtime)]
    pub(super) function_runtimes: Vec<(String, String)>,
    /// Do not configure backups, which are otherwise stored in the data directory on request
    #[arg(long, env = "BARQUE_DEV_NO_BACKUPS")]
    pub(super) no_backups: bool,
    /// Delete the data directory and exit; without root, `rm` cannot delete the files of a container's users
    #[arg(long)]
    pub(super) delete: bool,
    /// Do not ask before deleting
    #[arg(long, short, requires = "delete")]
    pub(super) yes: bool,
    /// Do not restart processes that exit (for fault injection)
    #[arg(long)]
    pub(super) no_restart: bool,
}

fn function_runtime(text: &str) -> Result<(String, String), OptionError> {
    let (runtime, image) = text.split_once('=').ok_or(OptionError::FunctionRuntime)?;
    Ok((runtime.to_owned(), image.to_owned()))
}

/// Container runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RuntimeName {
    /// The best available runtime.
    Auto,
    /// Barque's built-in runtime, which needs no daemon.
    Oci,
    /// Docker Engine.
    Docker,
    /// Simulated containers.
    Sim,
}

impl RuntimeName {
    /// Returns the name used on the command line.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Oci => "oci",
            Self::Docker => "docker",
            Self::Sim => "sim",
        }
    }
}

fn parse_master_count(text: &str) -> Result<u16, OptionError> {
    match text.parse() {
        Ok(count @ (1 | 3 | 5 | 7)) => Ok(count),
        _ => Err(OptionError::Masters),
    }
}

fn parse_account(text: &str) -> Result<String, OptionError> {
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
    #[error("expected RUNTIME=IMAGE")]
    FunctionRuntime,
}
