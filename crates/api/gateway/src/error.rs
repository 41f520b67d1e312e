//! What can go wrong with a call, and what each protocol calls it.
//!
//! [`ApiError`] is what every layer of the gateway returns. How a service's own operations fail is mapped to it in one
//! file per service (`service/ecs/error.rs`).

use http::StatusCode;
use serde_json::{Map, Value};

/// A refusal, ready to be written in any protocol.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ApiError {
    pub(crate) code: Code,
    pub(crate) message: String,
    /// Members of the error shape beside the message.
    pub(crate) members: Map<String, Value>,
}

/// The kinds of refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Code {
    /// The request carries no signature.
    MissingAuthenticationToken,
    /// The `Authorization` header is malformed.
    IncompleteSignature,
    /// The signature, its scope or its date does not fit the request.
    InvalidSignature,
    /// No such access key.
    UnrecognizedClient,
    /// The caller's policies do not allow it.
    AccessDenied,
    /// The caller calls too often.
    Throttled,
    /// No such operation.
    UnknownOperation,
    /// The body is not what the protocol prescribes.
    Serialization,
    /// The body is over the limit.
    TooLarge,
    /// More requests at once than this server takes.
    Overloaded,
    /// Not done in time. Whether it took effect is unknown.
    TimedOut,
    /// A defect or an outage of this server.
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
    /// `__type` of the JSON protocols.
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

    /// `Code` of the query protocol.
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

    /// The status of the JSON protocols, where the caller's faults are all 400.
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

    /// The status of the query protocol, where refused credentials are 403.
    pub(crate) fn query_status(self) -> StatusCode {
        let is_refused =
            self == Self::AccessDenied || self.is_of_stranger() && self != Self::IncompleteSignature;
        if is_refused { StatusCode::FORBIDDEN } else { self.json_status() }
    }

    /// Whether the caller did not prove who he is.
    pub(crate) fn is_of_stranger(self) -> bool {
        [
            Self::MissingAuthenticationToken,
            Self::IncompleteSignature,
            Self::InvalidSignature,
            Self::UnrecognizedClient,
        ]
        .contains(&self)
    }

    /// Whether the server is to blame.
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
