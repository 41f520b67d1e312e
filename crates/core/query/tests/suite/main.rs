//! The query language: how it is read, and what it finds.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod evaluation;
mod fixture;
mod properties;
mod syntax;
