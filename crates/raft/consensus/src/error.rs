//! Consensus errors, grouped by how the caller can react.

use barque_storage::{Halt, OpenError};

/// An error starting a node.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be opened.
    #[error(transparent)]
    Storage(#[from] OpenError),
    /// The log was deleted, including the vote and the directory identity, but snapshots remain.
    #[error(
        "the log in {dir}/raft/log is missing although there are snapshots. If the other masters hold the data, run `mv {dir}/raft {dir}/raft.old` and start this master again: it rejoins by itself. Otherwise run `barque recover {dir}`",
        dir = .0.display()
    )]
    LogMissing(std::path::PathBuf),
    /// The configuration is invalid.
    #[error("invalid consensus configuration: {0}")]
    Config(String),
    /// A thread or runtime cannot be created.
    #[error("failed to start consensus: {0}")]
    Io(#[from] std::io::Error),
    /// The state machine or openraft rejected the stored state.
    #[error("failed to recover the stored state: {0}")]
    Recovery(String),
}

/// The reason a proposal has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader was found in time. Nothing was proposed, so it is safe to retry.
    #[error("no leader was found in time; nothing was changed")]
    NoLeader,
    /// Too many proposals are pending on this node. Nothing was proposed; retry later.
    #[error("too many requests are pending on this master; nothing was changed")]
    Busy,
    /// The proposal timed out and may have been applied, or may be applied later. Retry only if the command
    /// is idempotent.
    #[error("timed out waiting for the outcome; the change may or may not be applied")]
    OutcomeUnknown,
    /// The payload exceeds the size limit.
    #[error("the command has {size_bytes} bytes, which exceeds the limit of {limit_bytes}")]
    TooLarge {
        /// Size of the payload, in bytes.
        size_bytes: usize,
        /// The size limit, in bytes.
        limit_bytes: usize,
    },
    /// The node has halted. Use another node.
    #[error("this master has stopped: {0}")]
    Halted(Halt),
}

/// The reason a linearizable read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader confirmed its leadership in time; retry.
    #[error("no leader confirmed the read in time")]
    NoLeader,
    /// This node did not reach the read index in time; retry or use another node.
    #[error("this master did not catch up with the leader in time")]
    Behind,
    /// The node has halted. Use another node.
    #[error("this master has stopped: {0}")]
    Halted(Halt),
}

/// The reason a membership change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// No leader was found in time, or leadership changed during the operation. Check the status and retry:
    /// every change is idempotent.
    #[error("no leader completed the change in time; check the status before retrying")]
    NoLeader,
    /// The change is invalid, for the given reason.
    #[error("{0}")]
    Rejected(String),
    /// The node has halted. Use another node.
    #[error("this master has stopped: {0}")]
    Halted(Halt),
}
