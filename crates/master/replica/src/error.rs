//! Proposal and read errors.

use barque_codec::feature_level::LevelError;
use thiserror::Error;

/// The reason a proposal has no result.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// There is currently no leader. Nothing was proposed, so it is safe to retry.
    #[error("no leader at the moment; nothing was changed, try again")]
    NoLeader,
    /// The proposal may or may not be applied. Read the state, or retry with the same request ID.
    #[error(
        "the request timed out and the change may or may not be applied; check the result, or try \
         again with the same client token"
    )]
    OutcomeUnknown,
    /// The command is too large. Nothing was proposed.
    #[error("the request is too large: {size_bytes} bytes exceeds the limit of {size_bytes_max}")]
    TooLarge {
        /// Size of the command, in bytes.
        size_bytes: usize,
        /// The size limit, in bytes.
        size_bytes_max: usize,
    },
    /// The command requires a higher feature level, or raises it to an unsupported one. Nothing was proposed.
    #[error("cannot propose the command: {0}")]
    FeatureLevel(#[from] LevelError),
    /// A master's disk is nearly full. Nothing was proposed. The message names the master.
    #[error(
        "{0}. New work is rejected until space is freed on that disk; reads, stops, deletions and \
         running services continue"
    )]
    DiskFull(String),
    /// The proposal queue is full. Nothing was proposed; retry later.
    #[error("the masters are overloaded: {0}")]
    Overloaded(String),
    /// This master has halted.
    #[error("this master has stopped: {0}")]
    Stopped(String),
}

impl ProposeError {
    /// Returns the name of the variant, as a label value.
    pub(crate) const fn reason(&self) -> &'static str {
        match self {
            Self::NoLeader => "no_leader",
            Self::OutcomeUnknown => "outcome_unknown",
            Self::TooLarge { .. } => "too_large",
            Self::FeatureLevel(_) => "feature_level",
            Self::DiskFull(_) => "disk_full",
            Self::Overloaded(_) => "overloaded",
            Self::Stopped(_) => "stopped",
        }
    }
}

/// The reason a read failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ReadError {
    /// No leader could confirm the read. Retry, or use a stale read.
    #[error("no leader at the moment; try again, or request a stale read")]
    NoLeader,
    /// This master did not reach the leader's read index in time.
    #[error("this master is behind; try again, use another master, or request a stale read")]
    Behind,
    /// This master has halted.
    #[error("this master has stopped: {0}")]
    Stopped(String),
}

impl From<barque_consensus::ProposeError> for ProposeError {
    fn from(error: barque_consensus::ProposeError) -> Self {
        use barque_consensus::ProposeError as From;
        match error {
            From::NoLeader => Self::NoLeader,
            From::Busy => Self::Overloaded("too many proposals are pending on this master".into()),
            From::OutcomeUnknown => Self::OutcomeUnknown,
            From::TooLarge { size_bytes, limit_bytes } => {
                Self::TooLarge { size_bytes, size_bytes_max: limit_bytes }
            }
            From::Halted(halt) => Self::Stopped(halt.to_string()),
        }
    }
}

impl From<barque_consensus::ReadError> for ReadError {
    fn from(error: barque_consensus::ReadError) -> Self {
        use barque_consensus::ReadError as From;
        match error {
            From::NoLeader => Self::NoLeader,
            From::Behind => Self::Behind,
            From::Halted(halt) => Self::Stopped(halt.to_string()),
        }
    }
}
