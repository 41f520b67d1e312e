//! Per-resource failures in a response (`failures[]`).

use alloc::string::String;

/// A resource in a batch request that was not found or not processed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// ARN of the resource; may be empty.
    pub arn: String,
    /// ECS failure reason, such as `MISSING`, `RESOURCE:MEMORY` or `AGENT`.
    pub reason: String,
    /// Human-readable description; may be empty.
    pub detail: String,
}

impl Failure {
    /// Creates a `MISSING` failure for a resource that does not exist.
    #[must_use]
    pub fn missing(arn: String) -> Self {
        Self { arn, reason: "MISSING".into(), detail: String::new() }
    }
}
