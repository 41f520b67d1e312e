//! The embedded runtime without root: in this process if it is a plain user's, else in one that is.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use super::{Absent, oci};

/// Set for the process that [`as_user`] runs: it tries this runtime only.
const AS_USER: &str = "BARQUE_CONFORMANCE_AS_USER";
/// Whom everything belongs to that belongs to nobody.
const NOBODY: u32 = 65_534;

/// Whether this is the process of a plain user that [`as_user`] has started.
pub(crate) fn is_started() -> bool {
    std::env::var_os(AS_USER).is_some()
}

/// Whether this process lacks root.
pub(crate) fn is_here() -> bool {
    !rustix::process::geteuid().is_root()
}

pub(crate) async fn prepare() -> Result<oci::Oci, Absent> {
    oci::Oci::prepare_as("rootless").await
}

/// Runs the suite as a plain user; answers with the last line that begins as `summary` does. Prints all others.
pub(crate) fn as_user(parts: &[String], summary: &str) -> Result<String, Absent> {
    let absent = |error: std::io::Error| Absent::new("rootless", error.to_string());
    let home = tempfile::tempdir().map_err(absent)?;
    std::os::unix::fs::chown(home.path(), Some(NOBODY), Some(NOBODY)).map_err(absent)?;
    // By this name, for the way to the program may be closed to others.
    let mut child = Command::new("/proc/self/exe")
        .args(parts)
        .uid(NOBODY)
        .gid(NOBODY)
        .current_dir("/")
        .env(AS_USER, "1")
        .env("HOME", home.path())
        .env("TMPDIR", home.path())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(absent)?;
    let mut last = None;
    for line in child.stdout.take().into_iter().flat_map(|stdout| BufReader::new(stdout).lines()) {
        let line = line.map_err(absent)?;
        match line.starts_with(summary) && line.contains(" passed, ") {
            true => last = Some(line),
            false if line.is_empty() => {}
            false => println!("{line}"),
        }
    }
    let status = child.wait().map_err(absent)?;
    last.ok_or_else(|| Absent::new("rootless", format!("the process of a plain user ended with {status}")))
}
