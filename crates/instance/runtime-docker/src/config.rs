//! Configuration of the Docker runtime.

use std::path::PathBuf;
use std::time::Duration;

use barque_host::network::BridgeConfig;
use barque_outbound::AddressPolicy;

use super::error::ProbeError;

/// Connection settings and directories of the Docker runtime.
#[derive(Debug, Clone)]
pub struct DockerConfig {
    /// Unix socket of the Docker Engine.
    pub socket: PathBuf,
    /// Owner label for containers. Agents that share a Docker Engine each see only their own containers.
    pub owner: String,
    /// Directory that retains the logs of removed containers until their sandbox is removed.
    pub log_dir: PathBuf,
    /// Directory that records which images tasks have used.
    pub image_dir: PathBuf,
    /// Directory where host paths are staged as mounts for containers. Agents may share it. It does not
    /// survive a reboot and is separate from the agent's data directory, so that deleting the data directory
    /// cannot delete mounted host files.
    pub mount_dir: PathBuf,
    /// Inclusive range of dynamic host ports. With `None`, the Docker Engine chooses.
    pub dynamic_ports: Option<(u16, u16)>,
    /// Bridge settings for `awsvpc` tasks. Agents on the same host should use the same settings.
    pub bridge: BridgeConfig,
    /// The addresses of the registries that the Docker Engine may be asked to pull from.
    pub registry_addresses: AddressPolicy,
    /// Timeouts for Docker API calls.
    pub timeouts: Timeouts,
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
            registry_addresses: AddressPolicy::LoopbackOr(Vec::new()),
            timeouts: Timeouts::default(),
        }
    }
}

impl DockerConfig {
    /// Returns the default configuration with the socket that the Docker CLI would use: `DOCKER_HOST` if set,
    /// otherwise the default socket.
    ///
    /// # Errors
    ///
    /// Returns an error if `DOCKER_HOST` is not a local Unix socket.
    pub fn from_env() -> Result<Self, ProbeError> {
        let host = std::env::var("DOCKER_HOST").unwrap_or_default();
        let mut config = Self::default();
        if !host.is_empty() {
            let socket = host.strip_prefix("unix://").filter(|path| path.starts_with('/'));
            let not_local = || ProbeError::UnsupportedHost(host.clone());
            config.socket = socket.ok_or_else(not_local)?.into();
        }
        Ok(config)
    }
}

/// Timeouts for Docker API calls. The defaults match the Amazon ECS agent where it defines one.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// Queries: inspect, list and version.
    pub inspect: Duration,
    /// Creating a container.
    pub create: Duration,
    /// Starting a container.
    pub start: Duration,
    /// Sending a signal.
    pub signal: Duration,
    /// Removing a container.
    pub remove: Duration,
    /// Total duration of an image pull or load.
    pub pull: Duration,
    /// Time that an image pull or load may make no progress.
    pub pull_inactivity: Duration,
}

impl Default for Timeouts {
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
