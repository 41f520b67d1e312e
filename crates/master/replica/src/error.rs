//! Why a proposal or a read was not answered.

use barque_codec::feature_level::LevelError;
use thiserror::Error;

/// A proposal that was not answered by the state.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// Nothing was proposed: there is no leader at the moment. Try again.
    #[error("no leader at the moment; nothing was changed, try again")]
    NoLeader,
    /// The proposal may or may not be applied. Ask, or repeat it with the same request id.
    #[error(
        "no answer in time: the change may or may not be made; ask, or try again with the same client token"
    )]
    OutcomeUnknown,
    /// Nothing was proposed: the command is too large.
    #[error("the request is too large: {size_bytes} bytes of at most {size_bytes_max}")]
    TooLarge {
        /// Its size.
        size_bytes: usize,
        /// The bound.
        size_bytes_max: usize,
    },
    /// Nothing was proposed: the command needs a feature level that is not in force, or raises it to an unsupported one.
    #[error("cannot propose the command: {0}")]
    FeatureLevel(#[from] LevelError),
    /// Nothing was proposed: a master's disk is nearly full. Says whose, and what goes on.
    #[error(
        "{0}. Nothing new is taken until there is more room on that disk; reads, stops, deletions and running services go on"
    )]
    DiskFull(String),
    /// Nothing was proposed: the queue is full. Try later.
    #[error("the masters are overloaded: {0}")]
    Overloaded(String),
    /// This master has stopped.
    #[error("this master has stopped: {0}")]
    Stopped(String),
}

/// A read that was not answered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ReadError {
    /// There is no leader that could vouch for the read. Try again, or read stale.
    #[error("no leader at the moment; try again, or ask for a stale read")]
    NoLeader,
    /// A leader answered, but this master did not catch up with it in time.
    #[error("this master is behind; try again, ask another one, or ask for a stale read")]
    Behind,
    /// This master has stopped.
    #[error("this master has stopped: {0}")]
    Stopped(String),
}

impl From<barque_consensus::ProposeError> for ProposeError {
    fn from(error: barque_consensus::ProposeError) -> Self {
        use barque_consensus::ProposeError as From;
        match error {
            From::NoLeader => Self::NoLeader,
            From::Busy => Self::Overloaded("too many proposals wait here".into()),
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
