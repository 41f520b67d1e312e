//! Runtime errors, classified as ECS classifies them.

use thiserror::Error;

/// The error kinds that ECS reports in a container's `reason`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuntimeErrorKind {
    /// The image could not be pulled.
    CannotPullContainer,
    /// The container could not be created.
    CannotCreateContainer,
    /// The container could not be started.
    CannotStartContainer,
    /// The container could not be stopped.
    CannotStopContainer,
    /// The container cannot be restarted without its secrets, which the runtime no longer has in memory.
    SecretsRequired,
    /// The runtime call timed out.
    Timeout,
    /// The container does not exist.
    NotFound,
    /// The runtime itself failed, for example because its daemon is down or the disk is full.
    Unavailable,
}

impl RuntimeErrorKind {
    /// Returns the prefix of the message in ECS's `reason`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::CannotPullContainer => "CannotPullContainerError",
            Self::CannotCreateContainer => "CannotCreateContainerError",
            Self::CannotStartContainer | Self::SecretsRequired => "CannotStartContainerError",
            Self::CannotStopContainer => "CannotStopContainerError",
            Self::Timeout => "DockerTimeoutError",
            Self::NotFound => "CannotInspectContainerError",
            Self::Unavailable => "InternalError",
        }
    }

    /// Returns whether retrying the call may succeed without user action.
    #[must_use]
    pub fn is_transient(self) -> bool {
        matches!(self, Self::Timeout | Self::Unavailable)
    }
}

/// A runtime error, displayed as `CannotPullContainerError: message`.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}: {message}", kind.name())]
pub struct RuntimeError {
    /// The error kind.
    pub kind: RuntimeErrorKind,
    /// A human-readable description, with a remedy if one is known.
    pub message: String,
}

impl RuntimeError {
    /// Creates an error of `kind`.
    pub fn new(kind: RuntimeErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }
}
