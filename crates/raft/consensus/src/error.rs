//! What can go wrong, by what the caller can do about it.

use barque_storage::{Halt, OpenError};

/// Why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be opened; the error says what to do.
    #[error(transparent)]
    Storage(#[from] OpenError),
    /// The log was deleted, and with it the vote and the identity, but snapshots remain.
    #[error(
        "the log in {dir}/raft/log is missing although there are snapshots. If the other masters hold the data, run `mv {dir}/raft {dir}/raft.old` and start this master again: it rejoins by itself. Otherwise run `barque recover {dir}`",
        dir = .0.display()
    )]
    LogMissing(std::path::PathBuf),
    /// The configuration contradicts itself.
    #[error("invalid consensus configuration: {0}")]
    Config(String),
    /// A thread or a runtime cannot be made.
    #[error("cannot start consensus: {0}")]
    Io(#[from] std::io::Error),
    /// The stored state cannot be brought back: the state machine refused it, or the library did.
    #[error("cannot recover the stored state: {0}")]
    Recovery(String),
}

/// Why a proposal has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader was found in time. Nothing was proposed; try again.
    #[error("no leader was found in time; nothing was changed")]
    NoLeader,
    /// Too many proposals wait on this node. Nothing was proposed; try again later.
    #[error("too many requests are waiting on this master; nothing was changed")]
    Busy,
    /// Proposed, but what became of it was not learned in time: it may be applied now, later or never. Propose it again
    /// only if the command itself is idempotent.
    #[error("the outcome was not learned in time; the change may or may not be made")]
    OutcomeUnknown,
    /// The payload is over the limit.
    #[error("the command has {size_bytes} bytes; at most {limit_bytes} are possible")]
    TooLarge {
        /// Size of the payload.
        size_bytes: usize,
        /// The limit.
        limit_bytes: usize,
    },
    /// The node has stopped, and why. Ask another one.
    #[error("this master has stopped: {0}")]
    Halted(Halt),
}

/// Why a linearizable read is not possible now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader confirmed in time that it leads; try again.
    #[error("no leader confirmed the read in time")]
    NoLeader,
    /// The leader answered, but this node did not catch up in time; try again, or ask another one.
    #[error("this master did not catch up with the leader in time")]
    Behind,
    /// The node has stopped, and why. Ask another one.
    #[error("this master has stopped: {0}")]
    Halted(Halt),
}

/// Why the members were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// No leader was found in time, or it was lost on the way. Look at the status, then try again: every change can be
    /// repeated safely.
    #[error("no leader carried the change out in time; see the status before trying again")]
    NoLeader,
    /// The change cannot be made, and why.
    #[error("{0}")]
    Refused(String),
    /// The node has stopped, and why. Ask another one.
    #[error("this master has stopped: {0}")]
    Halted(Halt),
}
