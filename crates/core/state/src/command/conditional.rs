//! Commands with a precondition, for conditional and idempotent calls.

use super::{ClientToken, Command};
use alloc::boxed::Box;
use alloc::string::String;

/// Applies a command only if a precondition holds, and yields the command's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conditional {
    /// The precondition.
    pub precondition: Precondition,
    /// The command.
    pub command: Box<Command>,
}

/// What must hold for a [`Conditional`] command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Precondition {
    /// The resource that the command changes has this [version](crate::version).
    Version(u64),
    /// No call has used the token. It is recorded if the command is accepted.
    UnusedToken {
        /// The token.
        token: ClientToken,
        /// ID of the resource that the command creates, if the call's request does not name it. The state machine
        /// supplies that of a task definition.
        resource: String,
    },
}
