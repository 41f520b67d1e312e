//! Errors of configurations and of requests.

use http::StatusCode;
use std::io;

/// Why a configuration cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// A field has a value that the proxy cannot use.
    #[error("invalid {field} {value:?}")]
    Invalid {
        /// The kind of value, such as `source-ip range`.
        field: &'static str,
        /// The value.
        value: String,
    },
    /// A regular expression does not compile, or is too large.
    #[error("invalid regular expression: {0}")]
    Regex(#[from] regex::Error),
    /// A forward action names a group that the configuration lacks.
    #[error("target group {0} is not in the configuration")]
    UnknownTargetGroup(String),
    /// A rule has no action, or one that this release does not know.
    #[error("the rule with priority {0} has no supported action")]
    MissingAction(u32),
    /// The last rule has conditions, or there are no rules.
    #[error("the listener has no default rule")]
    MissingDefaultRule,
}

impl ConfigError {
    pub(crate) fn invalid(field: &'static str, value: &(impl ToString + ?Sized)) -> Self {
        Self::Invalid { field, value: value.to_string() }
    }
}

/// Why a request to a target did not complete.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("failed to connect to the target: {0}")]
    Connect(#[source] io::Error),
    #[error("the target did not accept a connection in time")]
    ConnectTimeout,
    #[error("the target's machine stopped acknowledging")]
    Silent,
    #[error("the target closed the connection")]
    Closed,
    #[error("the target sent a malformed response")]
    MalformedResponse,
    /// hyper finds the stream's error code in the source, and resets the client's stream with it.
    #[error("the HTTP/2 stream to the target failed: {0}")]
    Http2(#[source] hyper::Error),
    #[error("the target did not respond in time")]
    Timeout,
    #[error("the target was removed from its group")]
    Removed,
    #[error("the client did not send the request body in time")]
    ClientTimeout,
    #[error("the request body is malformed or incomplete")]
    MalformedBody,
}

impl Failure {
    /// Returns the status that the client receives.
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Connect(_) | Self::Closed | Self::MalformedResponse | Self::Http2(_) | Self::Removed => {
                StatusCode::BAD_GATEWAY
            }
            Self::ConnectTimeout | Self::Silent | Self::Timeout => StatusCode::GATEWAY_TIMEOUT,
            Self::ClientTimeout => StatusCode::REQUEST_TIMEOUT,
            Self::MalformedBody => StatusCode::BAD_REQUEST,
        }
    }
}

/// Returns one of the statuses that only AWS's load balancers define.
pub(crate) fn aws_status(code: u16) -> StatusCode {
    StatusCode::from_u16(code).unwrap_or(StatusCode::BAD_REQUEST)
}
