//! `barque doctor`: what a machine lacks to be an instance or a master, and what to do about it.
//!
//! Everything is found out by trying it as the agent or the master would. Nothing is changed, and nothing is left behind.

mod clock;
mod disk;
mod file;
mod finding;
mod host;
mod instance;
mod master;
mod peer;
mod port;
mod runtime;

use crate::agent::AgentFile;
use crate::config;
use barque_cli::Output;
use clap::Args;
use finding::Finding;
use host::Host;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Options of `barque doctor`.
#[derive(Debug, Args)]
pub(crate) struct DoctorOptions {
    /// Configuration of an agent or a master; those in /etc/barque if unset, and a machine without one is looked at as an
    /// instance that is yet to be
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

/// Where configurations are: a variable that names one, and where `deploy/README.md` puts it.
const CONFIGURATIONS: [(&str, &str); 2] =
    [("BARQUE_AGENT_CONFIG", "/etc/barque/agent.toml"), ("BARQUE_SERVER_CONFIG", "/etc/barque/server.toml")];

/// Looks, and says what it has found. The exit code is 1 if something is in the way.
pub(crate) fn run(options: DoctorOptions) -> ExitCode {
    let findings = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(examine(options.config)),
        Err(error) => {
            eprintln!("barque: cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let text = if options.output.is_json() { finding::json(&findings) } else { finding::lines(&findings) };
    // Who does not read the answer still gets the code.
    let _ = writeln!(std::io::stdout(), "{}", text.trim_end());
    ExitCode::from(u8::from(finding::has_failure(&findings)))
}

async fn examine(named: Option<PathBuf>) -> Vec<Finding> {
    let host = Host::this();
    let files = named.map_or_else(configured, |file| vec![file]);
    if files.is_empty() {
        return instance::examine(&host, None).await;
    }
    let mut findings = Vec::new();
    for file in files {
        findings.extend(match Configuration::read(&file) {
            Ok(Configuration::Agent(config)) => instance::examine(&host, Some((&file, &config))).await,
            Ok(Configuration::Master(config)) => master::examine(&host, &file, &config).await,
            Err(why) => vec![Finding::failure(
                "configuration",
                why.to_string(),
                "correct it: deploy/agent.toml and deploy/server.toml say what there can be".into(),
            )],
        });
    }
    findings
}

fn configured() -> Vec<PathBuf> {
    let file = |(variable, usual): &(&str, &str)| {
        let named = std::env::var_os(variable).map(PathBuf::from);
        named.or_else(|| Some(PathBuf::from(usual)).filter(|file| file.exists()))
    };
    CONFIGURATIONS.iter().filter_map(file).collect()
}

/// What a machine is told to be.
enum Configuration {
    Agent(Box<AgentFile>),
    Master(Box<crate::server::ServerConfig>),
}

impl Configuration {
    /// Reads either. Only masters have an address for Raft.
    fn read(file: &Path) -> Result<Self, config::FileError> {
        let table: toml::Table = config::read(file)?;
        if table.contains_key("raft_addr") {
            config::read(file).map(Self::Master)
        } else {
            config::read(file).map(Self::Agent)
        }
    }
}
