//! Fatal agent errors.

use barque_model::InstanceId;
use std::net::SocketAddr;
use std::path::PathBuf;
use thiserror::Error;

/// The error of an [`ImageLoader`](crate::ImageLoader) or an [`AgentBinary`](crate::AgentBinary).
/// Each implementation has its own error type; the agent reports its message to the caller.
pub type ProviderError = Box<dyn std::error::Error + Send + Sync>;

/// An error that terminates the agent. Its containers keep running in every case.
#[derive(Debug, Error)]
pub enum AgentError {
    /// The configuration is invalid. The message explains what to change.
    #[error("invalid configuration: {0}")]
    Config(String),
    /// The agent's persistent state cannot be read or written.
    #[error("failed to access the agent's state in {location}: {source}")]
    State {
        /// The location of the state.
        location: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The container runtime is unavailable at startup.
    #[error("the container runtime is not responding: {0}")]
    Runtime(#[from] barque_runtime::RuntimeError),
    /// The introspection address cannot be bound.
    #[error("failed to bind the introspection endpoint to {address}: {source}")]
    Introspection {
        /// The address that could not be bound.
        address: SocketAddr,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The masters belong to a different installation than this state directory.
    #[error(
        "the master at {master} belongs to cluster id {master_cluster_id}, this agent to \
         {agent_cluster_id}: configure the agent with the masters of its own installation. To move \
         the host to the other installation, drain its instance first, then run `barque uninstall --purge` \
         and `barque join`"
    )]
    ForeignCluster {
        /// The master that was contacted.
        master: String,
        /// The cluster ID in the agent's checkpoint.
        agent_cluster_id: String,
        /// The master's cluster ID.
        master_cluster_id: String,
    },
    /// The data directory is a copy of another agent's.
    #[error(
        "the data directory is a copy of that of instance {instance}, so this agent will not run tasks. To join as a new instance, \
         delete the copied directory and run `barque join`, or set a valid join_token. If the directory was moved or restored and the original no longer \
         exists, delete only {}",
        origin_file.display()
    )]
    Duplicate {
        /// The instance that the directory belongs to.
        instance: InstanceId,
        /// The file that marks the directory as a copy.
        origin_file: PathBuf,
    },
    /// A master permanently rejected the agent, because it was deregistered or another agent with the same
    /// identity is running.
    #[error(
        "the masters permanently rejected this agent: {0}. `barque uninstall` and `barque join` make the host a new instance"
    )]
    Dismissed(String),
    /// An agent component failed.
    #[error("an agent component failed: {0}")]
    Internal(String),
}
