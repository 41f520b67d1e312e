//! Tests the repository checks and verifies that the repository passes them.

mod features;
mod markdown;
mod proto;
mod proto_rules;
mod rules;
mod scratch;
mod tidy;
