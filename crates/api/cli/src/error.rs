//! What went wrong, and what to do next.

use thiserror::Error;
use tonic::Code;

/// A command could not be carried out.
#[derive(Debug, Error)]
pub(crate) enum Error {
    /// No master answers.
    #[error("no master answers at {endpoint}: {why}")]
    Unreachable {
        /// Where.
        endpoint: String,
        /// Why.
        why: String,
    },
    /// A master refused.
    #[error("{}", status.message())]
    Refused {
        /// What it said.
        status: tonic::Status,
    },
    /// The input is wrong.
    #[error("{0}")]
    Input(String),
    /// Reading or writing failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// What was checked is not so.
    #[error("{0}")]
    Untrue(String),
    /// What was waited for did not come to pass.
    #[error("{0}")]
    NotReached(String),
}

impl Error {
    /// What to do next, where that is known.
    pub(crate) fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Unreachable { .. } => Some(
                "Start an installation with `barque dev`, or name a master with --endpoint or BARQUE_ENDPOINT.",
            ),
            Self::Refused { status } => hint(status),
            Self::Input(_) | Self::Io(_) | Self::Untrue(_) | Self::NotReached(_) => None,
        }
    }
}

/// ECS's messages that do not say what to do, and what to do.
const HINTS: [(&str, &str); 4] = [
    (
        "Unable to describe task definition.",
        "`barque taskdef ls` lists the task definitions; `barque taskdef register FILE` makes one.",
    ),
    ("The referenced task was not found.", "`barque task ls --all` lists the tasks."),
    ("The specified container instance was not found.", "`barque instance ls` lists the instances."),
    (
        "The service cannot be stopped while it is scaled above 0.",
        "Say --force to stop its tasks as well, or scale it to 0 first.",
    ),
];

fn hint(status: &tonic::Status) -> Option<&'static str> {
    let kind =
        status.metadata().get("barque-error").and_then(|value| value.to_str().ok()).unwrap_or_default();
    if kind.starts_with("ClusterNotFound") {
        return Some("`barque cluster ls` lists the clusters; `barque cluster create NAME` makes one.");
    }
    if kind.starts_with("ServiceNotFound") {
        return Some("`barque service ls` lists the services.");
    }
    if kind.starts_with("AccessDenied") {
        return Some("An administrator can give you a policy that allows it: `barque policy attach`.");
    }
    // ECS tells these apart in words only.
    if let Some((_, hint)) = HINTS.iter().find(|(message, _)| status.message() == *message) {
        return Some(hint);
    }
    match status.code() {
        Code::Unavailable => {
            Some("Try again in a moment; `barque status --stale` shows the masters even without a leader.")
        }
        Code::DeadlineExceeded => Some("It may or may not have been done: look before you try again."),
        Code::Unimplemented => Some("The master is of an older release: upgrade it."),
        Code::Ok
        | Code::Cancelled
        | Code::Unknown
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Internal
        | Code::DataLoss
        | Code::Unauthenticated => None,
    }
}

impl From<tonic::Status> for Error {
    fn from(status: tonic::Status) -> Self {
        Self::Refused { status }
    }
}
