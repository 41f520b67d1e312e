//! Where the Engine is and how long it may take.

use std::path::PathBuf;
use std::time::Duration;

use barque_host::network::BridgeConfig;

use super::error::ProbeError;

/// How to reach a Docker Engine, and as whom.
#[derive(Debug, Clone)]
pub struct DockerConfig {
    /// Unix socket of the Engine.
    pub socket: PathBuf,
    /// Who owns the containers: several agents may share one Engine, and each sees only its own.
    pub owner: String,
    /// Directory that keeps the logs of removed containers until their sandbox is removed.
    pub log_dir: PathBuf,
    /// Directory that remembers which images tasks have asked for.
    pub image_dir: PathBuf,
    /// Directory where paths of the machine are mounted for containers. Agents may share it. It goes with the machine's end: nobody who
    /// removes an agent's own directory should find others' files in it.
    pub mount_dir: PathBuf,
    /// Where dynamic host ports come from, both ends included; `None` leaves that to the Engine.
    pub dynamic_ports: Option<(u16, u16)>,
    /// How tasks with interfaces of their own are connected. Agents of one machine should have this in common.
    pub bridge: BridgeConfig,
    /// Longest time of each call.
    pub deadlines: Deadlines,
}

impl Default for DockerConfig {
    fn default() -> Self {
        Self {
            socket: PathBuf::from("/var/run/docker.sock"),
            owner: "default".to_owned(),
            log_dir: PathBuf::from("/var/lib/barque/docker-logs"),
            image_dir: PathBuf::from("/var/lib/barque/docker-images"),
            mount_dir: PathBuf::from("/run/barque/mounts"),
            dynamic_ports: None,
            bridge: BridgeConfig::default(),
            deadlines: Deadlines::default(),
        }
    }
}

impl DockerConfig {
    /// With the Engine that Docker's own commands would ask here: that of `DOCKER_HOST`, or the usual one.
    ///
    /// # Errors
    /// In words: it is on another machine.
    pub fn of_environment() -> Result<Self, ProbeError> {
        let host = std::env::var("DOCKER_HOST").unwrap_or_default();
        let mut config = Self::default();
        if !host.is_empty() {
            let socket = host.strip_prefix("unix://").filter(|path| path.starts_with('/'));
            let elsewhere = || ProbeError::UnsupportedHost(host.clone());
            config.socket = socket.ok_or_else(elsewhere)?.into();
        }
        Ok(config)
    }
}

/// Longest time of each call; the values of Amazon's agent where it has one.
#[derive(Debug, Clone, Copy)]
pub struct Deadlines {
    /// Questions: inspect, list, version.
    pub inspect: Duration,
    /// Creating a container.
    pub create: Duration,
    /// Starting a container.
    pub start: Duration,
    /// Sending a signal.
    pub signal: Duration,
    /// Removing a container.
    pub remove: Duration,
    /// A whole pull or load.
    pub pull: Duration,
    /// A pull or load without any progress.
    pub pull_inactivity: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        Self {
            inspect: Duration::from_secs(30),
            create: Duration::from_secs(4 * 60),
            start: Duration::from_secs(3 * 60),
            signal: Duration::from_secs(30),
            remove: Duration::from_secs(5 * 60),
            pull: Duration::from_secs(2 * 60 * 60),
            pull_inactivity: Duration::from_secs(60),
        }
    }
}
