//! CLI errors, with hints on what to do next.

use thiserror::Error;
use tonic::Code;

/// The error of a failed command.
#[derive(Debug, Error)]
pub(crate) enum Error {
    /// No master could be reached.
    #[error("failed to connect to a master at {endpoint}: {cause}")]
    Unreachable {
        /// The addresses that were tried.
        endpoint: String,
        /// The last connection error.
        cause: String,
    },
    /// A master returned an error.
    #[error("{}", describe(status))]
    Rpc {
        /// The gRPC status.
        status: tonic::Status,
    },
    /// The input is invalid.
    #[error("{0}")]
    Input(String),
    /// A context cannot be read, written or selected.
    #[error(transparent)]
    Context(#[from] crate::context::ContextError),
    /// Reading or writing failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// A verification or precondition check failed.
    #[error("{0}")]
    CheckFailed(String),
    /// The awaited condition was not reached.
    #[error("{0}")]
    NotReached(String),
}

impl Error {
    /// Returns a suggested next step, if there is one.
    pub(crate) fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Unreachable { endpoint, .. } if endpoint != crate::connection::DEFAULT_ENDPOINT => Some(
                "Check that a master is running and reachable; `barque doctor` on its host finds common causes.",
            ),
            Self::Unreachable { .. } if std::path::Path::new("/etc/barque/server.toml").exists() => Some(
                "This host is a master. Run the command as root, or select credentials with `barque context`.",
            ),
            Self::Unreachable { .. } => Some(
                "Start an installation with `barque dev`, or specify a master with `barque context`, --endpoint \
                 or BARQUE_ENDPOINT.",
            ),
            Self::Rpc { status } => hint(status),
            Self::Context(_) | Self::Input(_) | Self::Io(_) | Self::CheckFailed(_) | Self::NotReached(_) => {
                None
            }
        }
    }
}

/// Returns the message of a status. ECS calls a name that matches nothing a malformed ID, which misleads here.
fn describe(status: &tonic::Status) -> String {
    match status.message().split_once(" longArn, shortId or id should be 32 hexadecimal digits: ") {
        Some((noun, name)) => format!("there is no {noun} '{name}'"),
        None => status.message().to_owned(),
    }
}

/// Hints for ECS messages that do not state a remedy.
const HINTS: [(&str, &str); 5] = [
    (
        "task longArn, shortId or id",
        "`barque task ls` lists the tasks, and `barque service ls` the services.",
    ),
    (
        "Unable to describe task definition.",
        "`barque taskdef ls` lists the task definitions; `barque taskdef register FILE` registers one. For an \
         image, use --image IMAGE.",
    ),
    ("The referenced task was not found.", "`barque task ls --all` lists the tasks."),
    ("The specified container instance was not found.", "`barque instance ls` lists the instances."),
    (
        "The service cannot be stopped while it is scaled above 0.",
        "Pass --force to stop its tasks as well, or scale it to 0 first.",
    ),
];

fn hint(status: &tonic::Status) -> Option<&'static str> {
    let kind = barque_client::error_type(status).unwrap_or_default();
    if kind.starts_with("ClusterNotFound") {
        return Some("`barque cluster ls` lists the clusters; `barque cluster create NAME` creates one.");
    }
    if kind.starts_with("ServiceNotFound") {
        return Some("`barque service ls` lists the services.");
    }
    // No policy gives access to the resources of EKS.
    if kind.starts_with("AccessDenied") && !status.message().contains("is managed by EKS") {
        return Some("An administrator can give you a policy that allows it: `barque policy attach`.");
    }
    // ECS distinguishes these errors only by their message.
    if let Some((_, hint)) = HINTS.iter().find(|(message, _)| status.message().starts_with(message)) {
        return Some(hint);
    }
    match status.code() {
        Code::Unavailable => {
            Some("Try again in a moment; `barque status` shows the masters even without a leader.")
        }
        Code::DeadlineExceeded => {
            Some("The call may or may not have taken effect. Check the current state before retrying.")
        }
        // An error with a type comes from a master that knows the call, and its message states the remedy.
        Code::Unimplemented if !kind.is_empty() => None,
        Code::Unimplemented => Some("The master runs an older release. Upgrade it."),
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

impl From<barque_client::Error> for Error {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other errors concern the input")]
    fn from(error: barque_client::Error) -> Self {
        match error {
            barque_client::Error::Unreachable { endpoints, cause } => {
                Self::Unreachable { endpoint: endpoints, cause }
            }
            barque_client::Error::NoCa(_) => Self::Input(
                "masters with TLS require a client certificate; pass --identity FILE (create one with \
                 `barque authority operator`)"
                    .into(),
            ),
            other => Self::Input(other.to_string()),
        }
    }
}

impl From<tonic::Status> for Error {
    fn from(status: tonic::Status) -> Self {
        Self::Rpc { status }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unknown_calls_suggest_an_upgrade() {
        let mut status = tonic::Status::unimplemented("Backups are not configured on this master.");
        assert!(hint(&status).unwrap().contains("Upgrade"));
        status.metadata_mut().insert("barque-error", "UnsupportedFeatureException".parse().unwrap());
        assert_eq!(hint(&status), None);
    }
}
