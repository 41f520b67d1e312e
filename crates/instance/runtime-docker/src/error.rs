//! Errors of the `docker` runtime that are not responses of the Docker Engine to a container operation.

use std::io;
use std::path::PathBuf;

use barque_host::{CgroupError, StageError};
use barque_runtime::RuntimeError;
use thiserror::Error;
use tokio::task::JoinError;

/// The reason that no Docker Engine can be used.
#[derive(Debug, Error)]
pub enum ProbeError {
    /// `DOCKER_HOST` has this value, which is not a Unix socket.
    #[error("DOCKER_HOST: \"{0}\" is not a local socket, such as unix:///path")]
    UnsupportedHost(String),
    /// The socket does not exist.
    #[error("no Docker socket at {}", .0.display())]
    MissingSocket(PathBuf),
    /// The connection failed or timed out.
    #[error("{}", .0.message)]
    Connect(#[from] RuntimeError),
    /// The Docker Engine did not report its version.
    #[error("failed to query the Docker Engine's version: {0}")]
    Version(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// A failure to prepare a host path for a bind mount.
#[derive(Debug, Error)]
pub(crate) enum MountError {
    #[error("the Docker Engine runs in another mount namespace")]
    OtherNamespace,
    #[error(transparent)]
    Stage(#[from] StageError),
    #[error("failed to unmount {}: {source}", path.display())]
    Unmount { path: PathBuf, source: io::Error },
    #[error("failed to prepare the mount directory {}: {source}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error("the mount task failed: {0}")]
    Join(#[from] JoinError),
}

/// A failure to apply resource limits to a task as a whole.
#[derive(Debug, Error)]
pub(crate) enum TaskCgroupError {
    #[error("the agent cannot access the Docker Engine's cgroups")]
    Inaccessible,
    #[error("the Docker Engine does not use cgroups")]
    NoDriver,
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
    #[error("failed to run {program}: {source}")]
    Spawn { program: &'static str, source: io::Error },
    #[error("{program} failed: {stderr}")]
    Command { program: &'static str, stderr: String },
    #[error("the cgroup setup task failed: {0}")]
    Join(#[from] JoinError),
}
