//! The gateway's errors, and their names in each protocol.
//!
//! Every layer of the gateway returns [`ApiError`]. Each service maps its operation errors to it in one file
//! (`service/ecs/error.rs`).

use http::StatusCode;
use serde_json::{Map, Value};

/// An error that can be encoded in any protocol.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ApiError {
    pub(crate) code: Code,
    pub(crate) message: String,
    /// Members of the error shape other than the message.
    pub(crate) members: Map<String, Value>,
}

/// Error codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Code {
    /// The request carries no signature.
    MissingAuthenticationToken,
    /// The `Authorization` header is malformed.
    IncompleteSignature,
    /// The signature, its scope or its date does not match the request.
    InvalidSignature,
    /// The access key does not exist.
    UnrecognizedClient,
    /// The caller's policies do not allow the call.
    AccessDenied,
    /// The caller exceeded a rate limit.
    Throttled,
    /// The operation does not exist.
    UnknownOperation,
    /// The body is not valid for the protocol.
    Serialization,
    /// The body exceeds the size limit.
    TooLarge,
    /// The server has too many concurrent requests.
    Overloaded,
    /// The request timed out and may or may not have taken effect.
    TimedOut,
    /// An internal error or outage of this server.
    Internal,
    /// An error that the service's model declares.
    Declared { name: &'static str, fault: bool },
}

impl ApiError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), members: Map::new() }
    }

    /// Adds a member of the error shape.
    pub(crate) fn with(mut self, name: &str, value: Value) -> Self {
        self.members.insert(name.to_owned(), value);
        self
    }
}

impl Code {
    /// Returns the `__type` of the JSON protocols.
    pub(crate) fn json_name(self) -> &'static str {
        match self {
            Self::MissingAuthenticationToken => "MissingAuthenticationTokenException",
            Self::IncompleteSignature => "IncompleteSignatureException",
            Self::InvalidSignature => "InvalidSignatureException",
            Self::UnrecognizedClient => "UnrecognizedClientException",
            Self::AccessDenied => "AccessDeniedException",
            Self::Throttled => "ThrottlingException",
            Self::UnknownOperation => "UnknownOperationException",
            Self::Serialization => "SerializationException",
            Self::TooLarge => "RequestEntityTooLargeException",
            Self::Overloaded => "ServiceUnavailableException",
            Self::TimedOut | Self::Internal => "ServerException",
            Self::Declared { name, .. } => name,
        }
    }

    /// Returns the `Code` of the query protocol.
    pub(crate) fn query_name(self) -> &'static str {
        match self {
            Self::MissingAuthenticationToken => "MissingAuthenticationToken",
            Self::IncompleteSignature => "IncompleteSignature",
            Self::InvalidSignature => "SignatureDoesNotMatch",
            Self::UnrecognizedClient => "InvalidClientTokenId",
            Self::AccessDenied => "AccessDenied",
            Self::Throttled => "Throttling",
            Self::UnknownOperation => "InvalidAction",
            Self::Serialization => "MalformedInput",
            Self::TooLarge => "RequestEntityTooLarge",
            Self::Overloaded => "ServiceUnavailable",
            Self::TimedOut | Self::Internal => "InternalFailure",
            Self::Declared { name, .. } => name.strip_suffix("Exception").unwrap_or(name),
        }
    }

    /// Returns the HTTP status for the JSON protocols, where client errors are generally 400.
    pub(crate) fn json_status(self) -> StatusCode {
        if self == Self::TooLarge {
            StatusCode::PAYLOAD_TOO_LARGE
        } else if self == Self::Overloaded {
            StatusCode::SERVICE_UNAVAILABLE
        } else if self.is_fault() {
            StatusCode::INTERNAL_SERVER_ERROR
        } else {
            StatusCode::BAD_REQUEST
        }
    }

    /// Returns the HTTP status for the query protocol, where authentication and authorization failures are
    /// 403.
    pub(crate) fn query_status(self) -> StatusCode {
        let is_forbidden = self == Self::AccessDenied
            || self.is_authentication_failure() && self != Self::IncompleteSignature;
        if is_forbidden { StatusCode::FORBIDDEN } else { self.json_status() }
    }

    /// Returns whether this is an authentication failure.
    pub(crate) fn is_authentication_failure(self) -> bool {
        [
            Self::MissingAuthenticationToken,
            Self::IncompleteSignature,
            Self::InvalidSignature,
            Self::UnrecognizedClient,
        ]
        .contains(&self)
    }

    /// Returns whether this is a server fault.
    pub(crate) fn is_fault(self) -> bool {
        match self {
            Self::Overloaded | Self::TimedOut | Self::Internal => true,
            Self::Declared { fault, .. } => fault,
            Self::MissingAuthenticationToken
            | Self::IncompleteSignature
            | Self::InvalidSignature
            | Self::UnrecognizedClient
            | Self::AccessDenied
            | Self::Throttled
            | Self::UnknownOperation
            | Self::Serialization
            | Self::TooLarge => false,
        }
    }
}
