//! Tests of model validation and derived values.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod definition;
mod names;
mod network;
mod security_group;
mod validation;
