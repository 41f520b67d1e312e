//! Why an agent ended.

use barque_model::InstanceId;
use std::net::SocketAddr;
use std::path::PathBuf;
use thiserror::Error;

/// The error of an [`ImageLoader`](crate::ImageLoader) or a [`Program`](crate::Program). Each implementation has its own
/// error type; the agent reports its message to the caller.
pub type ProviderError = Box<dyn std::error::Error + Send + Sync>;

/// Why an agent ended by itself. Its containers run on in every case.
#[derive(Debug, Error)]
pub enum AgentError {
    /// The configuration makes no sense; the text says what to change.
    #[error("configuration: {0}")]
    Config(String),
    /// What the agent remembers cannot be read or written.
    #[error("the agent's state in {location}: {source}")]
    State {
        /// Where it is.
        location: String,
        /// What went wrong.
        source: std::io::Error,
    },
    /// The runtime does not answer at the start.
    #[error("the container runtime does not answer: {0}")]
    Runtime(#[from] barque_runtime::RuntimeError),
    /// The address for introspection cannot be had.
    #[error("introspection cannot listen on {address}: {source}")]
    Introspection {
        /// The address.
        address: SocketAddr,
        /// What went wrong.
        source: std::io::Error,
    },
    /// The masters belong to another installation than the one this state directory belongs to.
    #[error(
        "the master at {master} belongs to cluster id {theirs}, this agent to {ours}: give the agent the masters of its \
         own installation. To move the machine to the other one, drain its instance first, then stop the agent and delete its data \
         directory; the next start at the same path kills any containers that are left"
    )]
    ForeignCluster {
        /// The master asked.
        master: String,
        /// The cluster id that the agent remembers.
        ours: String,
        /// The master's.
        theirs: String,
    },
    /// The data directory is a copy of another agent's.
    #[error(
        "the data directory is a copy of that of instance {instance}, so this agent will not run tasks. To join as a new instance, \
         delete the copied directory and set a valid join_token. If the directory was moved or restored and the original no longer \
         exists, delete only {}",
        origin_file.display()
    )]
    Duplicate {
        /// The instance that the directory belongs to.
        instance: InstanceId,
        /// The file that marks the directory as a copy.
        origin_file: PathBuf,
    },
    /// A master sent the agent away for good: it was deregistered, or another agent with its identity runs.
    #[error("the masters sent this agent away: {0}")]
    Dismissed(String),
    /// A part of the agent broke.
    #[error("a part of the agent failed: {0}")]
    Broken(String),
}
