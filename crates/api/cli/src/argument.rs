//! Errors of command-line argument parsers.

/// A command-line argument has an invalid format.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ArgumentError {
    #[error("expected TASK or TASK/CONTAINER, found '{0}'")]
    Container(String),
    #[error("'{0}' has no path; use {0}/ for the root of the container")]
    MissingPath(String),
    #[error("'{0}' is not a valid port")]
    Port(String),
    #[error("expected a port or a pair such as 8080:80, found '{0}'")]
    PortPair(String),
    #[error("expected a duration such as 5m or a timestamp such as 2026-11-23T10:00:00Z, found '{0}'")]
    Time(String),
    #[error("'{0}' is out of range; use units of days or less and a time after 1970")]
    TimeOutOfRange(String),
}
