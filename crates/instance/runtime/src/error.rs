//! Why a runtime could not do what it was asked, in ECS's words.

use thiserror::Error;

/// The kinds of failure that ECS names in a container's `reason`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuntimeErrorKind {
    /// The image could not be had.
    CannotPullContainer,
    /// The container could not be made.
    CannotCreateContainer,
    /// The container could not be started.
    CannotStartContainer,
    /// The container could not be stopped.
    CannotStopContainer,
    /// The runtime did not answer in time.
    Timeout,
    /// No such container here.
    NotFound,
    /// The runtime itself fails (its daemon is gone, the disk is full).
    Unavailable,
}

impl RuntimeErrorKind {
    /// The name that stands before the message in ECS's `reason`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::CannotPullContainer => "CannotPullContainerError",
            Self::CannotCreateContainer => "CannotCreateContainerError",
            Self::CannotStartContainer => "CannotStartContainerError",
            Self::CannotStopContainer => "CannotStopContainerError",
            Self::Timeout => "DockerTimeoutError",
            Self::NotFound => "CannotInspectContainerError",
            Self::Unavailable => "InternalError",
        }
    }

    /// Whether the same call may succeed later with nothing changed by the user.
    #[must_use]
    pub fn is_transient(self) -> bool {
        matches!(self, Self::Timeout | Self::Unavailable)
    }
}

/// A failure of a runtime: `CannotPullContainerError: no image "x" ...`.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}: {message}", kind.name())]
pub struct RuntimeError {
    /// What kind.
    pub kind: RuntimeErrorKind,
    /// For people: what happened, and what to do where that is known.
    pub message: String,
}

impl RuntimeError {
    /// A failure of `kind` with its message.
    pub fn new(kind: RuntimeErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }
}
