//! The error type of subcommands, whose failures are only printed.

use std::io;
use std::path::Path;

pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// Returns a function that prefixes a file system error with `path`.
pub fn at(path: &Path) -> impl Fn(io::Error) -> io::Error + '_ {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
