//! The interface through which API handlers reach agents (streams for logs, exec and image archives, and
//! resource usage) and query other masters.
//!
//! The dispatcher implements this interface and the API crates call it.
//!
//! **Invariants**
//! - The frames from an agent end with exactly one `end` frame, even after a failure.
//! - Both directions are bounded, so a slow reader applies backpressure to the writer.
//! - Dropping an [`AgentStream`] also ends the stream on the agent.
//!
//! **Not here**: routing to agents (`barque-dispatcher`), authorization of streams (`barque-context`),
//! frame contents (`proto/barque/agent/v1`).

pub mod task_fault;

mod drill;
mod upload;

pub use drill::{DrillError, DrillFault, RunningDrill};
pub use upload::{input_frames, upload};

use barque_model::InstanceId;
use barque_proto::agent::v1::{StreamFrame, TaskUsage, stream_open::StreamRequest};
use std::ops::RangeInclusive;
use thiserror::Error;
use tokio::sync::mpsc;

/// The latest resource usage of tasks, from the masters that hold their agents' sessions.
#[derive(Debug, Default)]
pub struct UsageReports {
    /// The tasks with a report. A task can occur twice while its agent moves to another master.
    pub tasks: Vec<TaskUsage>,
    /// Whether every master responded. If not, `tasks` can lack those of connected agents.
    pub is_complete: bool,
}

/// A bidirectional stream to an agent.
#[derive(Debug)]
pub struct AgentStream {
    /// Frames to the agent.
    pub to_agent: mpsc::Sender<StreamFrame>,
    /// Frames from the agent, ending with one `end` frame.
    pub from_agent: mpsc::Receiver<StreamFrame>,
}

/// No master has a session with this instance's agent, or the agent did not attach in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "The agent of container instance {0} is not connected to any master: try again when it has reconnected."
)]
pub struct NotConnected(pub InstanceId);

/// The release that a master runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MasterRelease {
    /// Raft node ID of the master.
    pub node_id: u64,
    /// Version of the binary.
    pub version: String,
    /// Feature levels that the binary supports.
    pub levels: RangeInclusive<u32>,
    /// Hex-encoded SHA-256 of the binary, if requested.
    pub sha256: String,
    /// Outcome of the master's last binary update: `UPDATED` or `FAILED`, the update's ID, and the failure
    /// reason.
    pub last_update: String,
}

/// Access to agents, regardless of which master holds their session.
#[async_trait::async_trait]
pub trait Streams: Send + Sync + 'static {
    /// Requests a stream for `request` from the agent of `instance` and waits for it to attach.
    ///
    /// # Errors
    ///
    /// Returns [`NotConnected`] if no master can reach the agent.
    async fn open(&self, instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected>;

    /// Returns the container resource usage most recently reported by agents.
    async fn usage(&self) -> UsageReports {
        UsageReports::default()
    }

    /// Returns agent problems that need an operator's attention, one sentence each.
    fn alarms(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the number of healthy voters that would remain during `fault`.
    ///
    /// # Errors
    ///
    /// Returns a [`DrillError`] if they would not form a quorum, or if another drill is in progress.
    async fn check_drill(&self, _fault: &DrillFault) -> Result<usize, DrillError> {
        Err(DrillError::Unavailable("this master does not support drills".to_owned()))
    }

    /// Reserves the masters, repeats the check of [`Streams::check_drill`] and injects `fault`.
    ///
    /// # Errors
    ///
    /// Returns a [`DrillError`] if the check or the injection fails. No fault then remains in effect.
    async fn start_drill(&self, _caller: &str, _fault: DrillFault) -> Result<RunningDrill, DrillError> {
        Err(DrillError::Unavailable("this master does not support drills".to_owned()))
    }

    /// Returns the release of each master, optionally with the digest of its binary. Masters that do not
    /// respond are omitted.
    async fn releases(&self, _with_digests: bool) -> Vec<MasterRelease> {
        Vec::new()
    }
}
