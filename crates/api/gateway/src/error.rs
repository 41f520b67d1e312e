//! The gateway's error type.
//!
//! Every layer of the gateway returns [`ApiError`]. ECS maps its operation errors to it in one file
//! (`service/ecs/error.rs`).

use std::ops::Deref;

pub(crate) use barque_aws_protocol::Code;
use barque_aws_protocol::Error;

/// A protocol error. The wrapper lets this crate define conversions from the errors of other crates.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ApiError(pub(crate) Error);

impl ApiError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self(Error::new(code, message))
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

impl Deref for ApiError {
    type Target = Error;

    fn deref(&self) -> &Error {
        &self.0
    }
}
