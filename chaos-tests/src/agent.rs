//! Agents that a test runs in addition to those of `barque dev`.

use crate::{Installation, binary, wait};
use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

/// Settings in which an agent differs from `agent-1`.
#[derive(Debug, Clone, Default)]
pub struct Settings<'a> {
    /// TOML tables appended to the configuration file.
    pub tables: &'a str,
    /// Environment variables, which override the file.
    pub environment: Vec<(&'static str, OsString)>,
}

/// An agent process that is killed on drop.
#[derive(Debug)]
pub struct Agent(Child);

impl Agent {
    /// Restarts the installation's agent `name` after its original process has exited.
    ///
    /// # Panics
    ///
    /// Panics if the binary cannot be started.
    #[must_use]
    pub fn restart(installation: &Installation, name: &str) -> Self {
        Self::run(&installation.data_dir().join("agents").join(format!("{name}.toml")))
    }

    /// Starts a new agent with the configuration of `agent-1` and a different name.
    ///
    /// # Panics
    ///
    /// Panics if the configuration cannot be derived from that of `agent-1`.
    #[must_use]
    pub fn join(installation: &Installation, name: &str) -> Self {
        Self::join_with(installation, name, &Settings::default())
    }

    /// Like [`Self::join`], with additional settings.
    ///
    /// # Panics
    ///
    /// See [`Self::join`].
    #[must_use]
    pub fn join_with(installation: &Installation, name: &str, settings: &Settings<'_>) -> Self {
        let dir = installation.data_dir().join("agents");
        let template =
            fs::read_to_string(dir.join("agent-1.toml")).expect("the configuration of agent-1 should exist");
        // Introspection and monitoring are not needed, and their ports are in use by `agent-1`.
        let lines = template.lines().filter(|line| !line.starts_with("introspection_addr"));
        let lines = lines
            .map(|line| if line.starts_with("monitoring_addr") { "monitoring_addr = \"\"" } else { line });
        let lines = lines.map(|line| line.replace("agent-1", name));
        let config = lines.chain([settings.tables.to_owned()]).collect::<Vec<_>>().join("\n");
        let file = dir.join(format!("{name}.toml"));
        fs::write(&file, config).expect("the file should be writable");
        Self::run_with(&file, &settings.environment)
    }

    /// Runs `count` simulated instances in one process.
    ///
    /// # Panics
    ///
    /// Panics if the binary cannot be started.
    #[must_use]
    pub fn fleet(installation: &Installation, count: usize) -> Self {
        let dir = installation.scratch_dir();
        let urls = installation.file().grpc;
        let masters: Vec<_> = urls.iter().map(|url| url.trim_start_matches("http://")).collect();
        let config = format!(
            "name = \"fleet\"\nzone = \"us-east-1\"\nmasters = {masters:?}\ndata_dir = {dir:?}\nruntime = \"sim\"\n\
             instances = {count}\ncpu_units = 1024\nmemory_mib = 1024\n"
        );
        let file = dir.join("fleet.toml");
        fs::write(&file, config).expect("the file should be writable");
        Self::run(&file)
    }

    /// Waits for the agent to exit on its own.
    ///
    /// # Panics
    ///
    /// Panics if it keeps running.
    pub async fn exit_status(&mut self) -> ExitStatus {
        let exited = async || self.0.try_wait().ok().flatten().ok_or_else(|| "still running".to_owned());
        wait::until("the agent exits", wait::TIMEOUT, exited).await
    }

    /// Returns the process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    fn run(config: &Path) -> Self {
        Self::run_with(config, &[])
    }

    fn run_with(config: &Path, environment: &[(&'static str, OsString)]) -> Self {
        let mut command = Command::new(binary::path());
        command.arg("agent").arg("--config").arg(config);
        command.envs(environment.iter().map(|(name, value)| (name, value)));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Self(command.spawn().expect("the agent should start"))
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
