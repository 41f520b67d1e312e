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
//! **Invariants:** As on AWS, `null` always means absent, and members that are not in the schema are ignored.
//! Sensitive values never appear in error messages. Error messages are bounded in size for any request.

pub(crate) mod constraints;
pub(crate) mod path;
pub(crate) mod response;
pub(crate) mod supported;
pub(crate) mod types;

#[cfg(test)]
mod tests;
