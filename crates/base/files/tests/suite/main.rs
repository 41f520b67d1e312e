//! Tests for packing and unpacking file trees.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod malicious;
mod round_trip;
mod tree;
mod volume;
