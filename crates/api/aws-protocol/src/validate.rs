//! Validates a request document against its service's schema before it is deserialized.
//!
//! There are three passes, in the order in which AWS reports errors:
//! 1. [`types`] checks the JSON types (`SerializationException`).
//! 2. [`constraints`] checks required members, lengths, ranges, patterns and enums, and reports all
//!    violations in one message.
//! 3. [`supported`] rejects fields that this server does not support.
//!
//! [`response`] checks outgoing documents, because typed clients reject one that does not match the model.
//!
//! **Invariants:** As on AWS, `null` always means absent. The three passes skip members that are not in the
//! schema; [`supported::unknown_members`] finds those. Sensitive values never appear in error messages. Error
//! messages are bounded in size for any request.

pub mod constraints;
pub mod path;
pub mod response;
pub mod supported;
pub mod types;

use serde_json::Value;

use crate::error::{Code, Error};
use crate::schema::{OperationSchema, Schema};

/// Runs the three passes on the input of an operation that supports the fields in `supported`.
///
/// # Errors
///
/// Returns a serialization error for a wrong type, and the service's error `invalid` for anything else.
pub fn input(
    schema: &Schema,
    operation: &OperationSchema,
    supported: &[&str],
    input: &Value,
    invalid: Code,
) -> Result<(), Error> {
    let Some(shape) = operation.input else { return Ok(()) };
    types::check(schema, shape, input)
        .map_err(|mismatch| Error::new(Code::Serialization, mismatch.to_string()))?;
    if let Some(violations) = constraints::check(schema, shape, input) {
        return Err(Error::new(invalid, violations));
    }
    supported::check(schema, shape, input, supported).map_err(|field| Error::new(invalid, field.to_string()))
}

/// Checks that typed clients can parse a response. Release builds skip the check, because most clients accept
/// a response that fails it.
///
/// # Errors
///
/// In debug builds, and therefore in all tests, returns an internal error if `output` does not match the model.
pub fn output(
    schema: &Schema,
    operation: &OperationSchema,
    is_always_sent: response::AlwaysSent,
    output: &Value,
) -> Result<(), Error> {
    let Some(shape) = operation.output.filter(|_| cfg!(debug_assertions)) else { return Ok(()) };
    response::check(schema, is_always_sent, shape, output)
        .map_err(|mismatch| Error::new(Code::Internal, mismatch.to_string()))
}
