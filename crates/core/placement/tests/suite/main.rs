//! One test program, so that all share the fixture language.
#![expect(clippy::unwrap_used, reason = "a test that panics has failed, which is what it is for")]

mod fixture;
mod place;
mod properties;
mod scale_in;
