//! What was not done or not found of what a caller asked for (`failures[]`).

use alloc::string::String;

/// Something in a batch that was not done or not found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// What it is about; may be empty.
    pub arn: String,
    /// ECS's word: `MISSING`, `RESOURCE:MEMORY`, `AGENT` and so on.
    pub reason: String,
    /// For people; may be empty.
    pub detail: String,
}

impl Failure {
    /// `MISSING`, for something that is not there.
    #[must_use]
    pub fn missing(arn: String) -> Self {
        Self { arn, reason: "MISSING".into(), detail: String::new() }
    }
}
