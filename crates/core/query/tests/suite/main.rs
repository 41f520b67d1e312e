//! Parsing and evaluation tests for the query language.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod evaluation;
mod fixture;
mod properties;
mod syntax;
