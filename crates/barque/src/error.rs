//! The error type of subcommands, whose failures are only printed.

pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;
