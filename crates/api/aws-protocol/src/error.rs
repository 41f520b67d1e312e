//! Errors, and their names in each protocol.

use http::StatusCode;
use serde_json::{Map, Value};

/// An error that can be encoded in any protocol.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{}: {message}", .code.json_name())]
pub struct Error {
    /// The error type.
    pub code: Code,
    /// The message for the caller.
    pub message: String,
    /// Members of the error shape other than the message.
    pub members: Map<String, Value>,
}

/// Error codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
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
    /// The input violates a constraint.
    Validation,
    /// The body exceeds the size limit.
    TooLarge,
    /// The server has too many concurrent requests.
    Overloaded,
    /// The request timed out and may or may not have taken effect.
    TimedOut,
    /// An internal error or outage of this server.
    Internal,
    /// An error that the service's model declares, with its code on the wire and its HTTP status.
    Declared { name: &'static str, status: u16 },
}

impl Error {
    /// Creates an error without additional members.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), members: Map::new() }
    }

    /// Creates the error for an input that violates a constraint.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(Code::Validation, message)
    }

    /// Adds a member of the error shape.
    pub fn with(mut self, name: &str, value: Value) -> Self {
        self.members.insert(name.to_owned(), value);
        self
    }
}

impl Code {
    /// Returns the `__type` of the JSON protocols.
    pub fn json_name(self) -> &'static str {
        match self {
            Self::MissingAuthenticationToken => "MissingAuthenticationTokenException",
            Self::IncompleteSignature => "IncompleteSignatureException",
            Self::InvalidSignature => "InvalidSignatureException",
            Self::UnrecognizedClient => "UnrecognizedClientException",
            Self::AccessDenied => "AccessDeniedException",
            Self::Throttled => "ThrottlingException",
            Self::UnknownOperation => "UnknownOperationException",
            Self::Serialization => "SerializationException",
            Self::Validation => "ValidationException",
            Self::TooLarge => "RequestEntityTooLargeException",
            Self::Overloaded => "ServiceUnavailableException",
            Self::TimedOut | Self::Internal => "ServerException",
            Self::Declared { name, .. } => name,
        }
    }

    /// Returns the `Code` of the query protocol.
    pub fn query_name(self) -> &'static str {
        match self {
            Self::MissingAuthenticationToken => "MissingAuthenticationToken",
            Self::IncompleteSignature => "IncompleteSignature",
            Self::InvalidSignature => "SignatureDoesNotMatch",
            Self::UnrecognizedClient => "InvalidClientTokenId",
            Self::AccessDenied => "AccessDenied",
            Self::Throttled => "Throttling",
            Self::UnknownOperation => "InvalidAction",
            Self::Serialization => "MalformedInput",
            Self::Validation => "ValidationError",
            Self::TooLarge => "RequestEntityTooLarge",
            Self::Overloaded => "ServiceUnavailable",
            Self::TimedOut | Self::Internal => "InternalFailure",
            Self::Declared { name, .. } => name,
        }
    }

    /// Returns the `Code` of ec2Query, which has its own names for the generic errors.
    pub fn ec2_name(self) -> &'static str {
        match self {
            Self::InvalidSignature | Self::UnrecognizedClient => "AuthFailure",
            Self::AccessDenied => "UnauthorizedOperation",
            Self::Throttled => "RequestLimitExceeded",
            // Clients tolerate this code for features that a region lacks, such as ClassicLink.
            Self::UnknownOperation => "UnsupportedOperation",
            Self::Serialization | Self::Validation => "InvalidParameterValue",
            Self::Overloaded => "Unavailable",
            Self::TimedOut | Self::Internal => "InternalError",
            Self::MissingAuthenticationToken
            | Self::IncompleteSignature
            | Self::TooLarge
            | Self::Declared { .. } => self.query_name(),
        }
    }

    /// Returns the HTTP status for the JSON protocols, where client errors are generally 400.
    pub fn json_status(self) -> StatusCode {
        if let Self::Declared { status, .. } = self {
            StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
        } else if self == Self::TooLarge {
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
    pub fn query_status(self) -> StatusCode {
        let is_forbidden = self == Self::AccessDenied
            || self.is_authentication_failure() && self != Self::IncompleteSignature;
        if is_forbidden { StatusCode::FORBIDDEN } else { self.json_status() }
    }

    /// Returns whether this is an authentication failure.
    pub fn is_authentication_failure(self) -> bool {
        [
            Self::MissingAuthenticationToken,
            Self::IncompleteSignature,
            Self::InvalidSignature,
            Self::UnrecognizedClient,
        ]
        .contains(&self)
    }

    /// Returns whether this is a server fault.
    pub fn is_fault(self) -> bool {
        match self {
            Self::Overloaded | Self::TimedOut | Self::Internal => true,
            Self::Declared { status, .. } => status >= 500,
            Self::MissingAuthenticationToken
            | Self::IncompleteSignature
            | Self::InvalidSignature
            | Self::UnrecognizedClient
            | Self::AccessDenied
            | Self::Throttled
            | Self::UnknownOperation
            | Self::Serialization
            | Self::Validation
            | Self::TooLarge => false,
        }
    }
}
