//! Records client operations during faults and checks that they are linearizable.
//!
//! A register is a task definition family: registering a revision writes it, and the newest revision is its
//! value. Every write has a unique value, so each read identifies the write that it observed.
//!
//! [`Clients`] read and write through all masters. Afterwards [`by_index::check`] compares the history with
//! the masters' [`log`] in O(n log n) time. Tests also run a black-box checker that uses neither the log nor
//! its indices.

pub mod by_index;
mod clients;
pub mod log;

pub use clients::Clients;

use std::time::Duration;

/// Name prefix of the families that are registers.
const REGISTER_PREFIX: &str = "register-";

/// An operation on a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    /// Writes this value.
    Write(u64),
    /// Read this value, or `None` if the register was unset.
    Read(Option<u64>),
}

/// A recorded call.
#[derive(Debug, Clone)]
pub struct Operation {
    /// Register name.
    pub register: String,
    /// The operation and its value.
    pub call: Call,
    /// Invocation time, relative to the start of the history.
    pub began: Duration,
    /// Completion time. A write without a response may take effect at any later time, or never.
    pub ended: Option<Duration>,
    /// Log index of the response (`barque-index`). The response reflects all entries up to it.
    pub index: u64,
}
