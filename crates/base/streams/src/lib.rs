//! What callers want of agents: streams for logs, commands in containers and image archives, and what containers use. And what they
//! want to know of the other masters.
//!
//! The dispatcher knows how to reach agents, the surfaces know who calls: here is what they agree on.
//!
//! **Invariants**
//! - From an agent come frames that end with exactly one `end` frame, whatever breaks on the way.
//! - Both directions are bounded: a slow reader slows the writer down.
//! - Dropping an [`AgentStream`] ends it at the agent too.
//!
//! **Not here**: how an agent is reached (`barque-dispatcher`), who may open a stream (`barque-operations`), what is in the
//! frames (`proto/barque/agent/v1`).

mod upload;

pub use upload::{input_frames, upload};

use barque_model::InstanceId;
use barque_proto::agent::v1::{StreamFrame, TaskUsage, stream_open::Want};
use std::ops::RangeInclusive;
use thiserror::Error;
use tokio::sync::mpsc;

/// Both ends of a stream to an agent.
#[derive(Debug)]
pub struct AgentStream {
    /// Frames to the agent.
    pub to_agent: mpsc::Sender<StreamFrame>,
    /// Frames from the agent, ending with one `end` frame.
    pub from_agent: mpsc::Receiver<StreamFrame>,
}

/// No master holds a session of this instance's agent, or it did not attach in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("The agent of container instance {0} is not connected to any master: try again when it is back.")]
pub struct NotConnected(pub InstanceId);

/// Which program a master is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MasterRelease {
    /// Raft id of the master.
    pub node_id: u64,
    /// Version of the program.
    pub version: String,
    /// The feature levels that it can run at.
    pub levels: RangeInclusive<u32>,
    /// SHA-256 of its file, hexadecimal, if that was asked for.
    pub sha256: String,
    /// How the last update ended by which the master changed its program: `UPDATED` or `FAILED`, its id, and why it failed.
    pub last_update: String,
}

/// Reaches agents, whichever master their session is on.
#[async_trait::async_trait]
pub trait Streams: Send + Sync + 'static {
    /// Asks the agent of `instance` to attach for `want`, and waits until it has.
    ///
    /// # Errors
    /// [`NotConnected`] if nobody can reach it.
    async fn open(&self, instance: InstanceId, want: Want) -> Result<AgentStream, NotConnected>;

    /// What agents have said last of what their containers use. What cannot be heard now is left out.
    async fn usage(&self) -> Vec<TaskUsage> {
        Vec::new()
    }

    /// Problems with agents that need an operator, one sentence each.
    fn alarms(&self) -> Vec<String> {
        Vec::new()
    }

    /// Which program each master is, if asked for with the digest of it. Those that do not answer now are left out.
    async fn releases(&self, _with_digests: bool) -> Vec<MasterRelease> {
        Vec::new()
    }
}
