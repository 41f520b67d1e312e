//! `barque doctor`: checks whether a host can run an agent or a master, and suggests remedies.
//! `barque support-bundle` collects diagnostics into an archive.
//!
//! **Invariants**
//! - Each check attempts the operation as the agent or master would.
//! - The checks change nothing and leave nothing behind.
//!
//! **Not here**: changes to the host (`barque-install`).

pub mod support_bundle;

mod access;
mod alarm;
mod clock;
mod disk;
mod file;
mod finding;
mod host;
mod instance;
mod master;
mod peer;
mod port;
mod preflight;
mod production;
mod runtime;

pub use preflight::Preflight;

use barque_cli::Output;
use barque_daemon::agent::{AgentFile, MONITORING_ADDR};
use barque_daemon::config;
use clap::Args;
use finding::Finding;
use host::Host;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Options of `barque doctor`.
#[derive(Debug, Args)]
pub struct DoctorOptions {
    /// Configuration file of an agent or a master; defaults to those in /etc/barque. A host without one is
    /// checked as a future instance
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

/// Configuration file locations: the environment variable, and the default path from the installation guide.
const CONFIGURATIONS: [(&str, &str); 2] =
    [("BARQUE_AGENT_CONFIG", "/etc/barque/agent.toml"), ("BARQUE_SERVER_CONFIG", "/etc/barque/server.toml")];

/// Runs the checks and prints the findings. Exits with 1 if any check failed.
pub fn run(options: DoctorOptions) -> ExitCode {
    let findings = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(run_checks(options.config)),
        Err(error) => {
            eprintln!("barque: failed to start the async runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let text =
        if options.output.is_json() { finding::to_json(&findings) } else { finding::to_text(&findings) };
    // The exit code is returned even if standard output is closed.
    let _ = writeln!(std::io::stdout(), "{}", text.trim_end());
    ExitCode::from(u8::from(finding::has_failure(&findings)))
}

async fn run_checks(explicit_path: Option<PathBuf>) -> Vec<Finding> {
    let host = Host::local();
    let files = explicit_path.map_or_else(configuration_files, |file| vec![file]);
    if files.is_empty() {
        return instance::check(&host, None).await;
    }
    let mut findings = Vec::new();
    let mut listeners = Vec::new();
    for file in files {
        findings.extend(match Configuration::read(&file) {
            Ok(Configuration::Agent(config)) => {
                listeners.push(config.monitoring_addr.as_deref().unwrap_or(MONITORING_ADDR).to_owned());
                instance::check(&host, Some((&file, &config))).await
            }
            Ok(Configuration::Master(config)) => {
                listeners.extend(config.bound_addresses());
                master::check(&host, &file, &config).await
            }
            Err(reason) => vec![Finding::failure(
                "configuration",
                reason.to_string(),
                "correct the file; deploy/agent.toml and deploy/server.toml show the available settings"
                    .into(),
            )],
        });
    }
    findings.extend(production::check_firewall(&listeners).await);
    findings
}

/// Returns the configuration files of the master and the agent on this host.
pub(crate) fn configuration_files() -> Vec<PathBuf> {
    let file = |(variable, default_path): &(&str, &str)| {
        let explicit_path = std::env::var_os(variable).map(PathBuf::from);
        explicit_path.or_else(|| Some(PathBuf::from(default_path)).filter(|file| file.exists()))
    };
    CONFIGURATIONS.iter().filter_map(file).collect()
}

/// Configuration of either role.
enum Configuration {
    Agent(Box<AgentFile>),
    Master(Box<barque_daemon::server::ServerConfig>),
}

impl Configuration {
    /// Reads a configuration of either role. Only a master's has `raft_addr`.
    fn read(file: &Path) -> Result<Self, config::FileError> {
        let table: toml::Table = config::read(file)?;
        if table.contains_key("raft_addr") {
            barque_daemon::server::settings::startup::read_config(file).map(Box::new).map(Self::Master)
        } else {
            let mut config: Box<AgentFile> = config::read(file)?;
            config.adopt_host_proxy();
            Ok(Self::Agent(config))
        }
    }
}
