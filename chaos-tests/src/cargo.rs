//! Starts Cargo from a test.

use std::process::Command;

/// Returns a Cargo command without the variables with which `cargo test` describes the package under test.
///
/// The build script of `ring` is sensitive to them, so a nested Cargo that inherits them rebuilds most of the
/// workspace, and so does the next Cargo that does not.
pub(crate) fn command() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));

    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
        cargo.env_remove(name);
    }
    cargo
}
