//! Builds the release artifacts for tests.

use crate::command_timeout::CommandTimeout;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Packages `binary` as the `artifact` of `cargo xtask package`, such as `deb`, and returns its path in `dir`.
/// `BARQUE_TEST_XTASK` names an `xtask` binary to use instead of Cargo.
///
/// # Panics
///
/// Panics if packaging fails.
#[must_use]
pub fn package(artifact: &str, binary: &Path, dir: &Path) -> PathBuf {
    let cargo = || {
        let mut cargo = crate::cargo::command();
        cargo.arg("xtask");
        cargo
    };
    let mut command = std::env::var_os("BARQUE_TEST_XTASK").map_or_else(cargo, Command::new);
    command.args(["package", "--only", artifact, "--binary"]).arg(binary).arg("--output").arg(dir);
    let output = command.output_with_timeout().expect("xtask should start");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().into()
}
