//! Trees of files, packed and unpacked.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod hostile;
mod round_trip;
mod tree;
