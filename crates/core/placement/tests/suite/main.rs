//! A single test binary, so that all tests share the fixture notation.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod fixture;
mod place;
mod properties;
mod scale_in;
