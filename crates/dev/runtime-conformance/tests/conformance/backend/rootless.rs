//! The rootless `oci` runtime. It runs in this process if that is unprivileged, and otherwise in an
//! unprivileged subprocess.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use super::{Unavailable, oci};

/// Set for the subprocess that [`run_unprivileged`] runs, which tests only this runtime.
const AS_USER: &str = "BARQUE_CONFORMANCE_AS_USER";
/// The UID and GID of the conventional unprivileged account.
const UNPRIVILEGED_ID: u32 = 65_534;

/// Returns whether this is the unprivileged subprocess started by [`run_unprivileged`].
pub(crate) fn is_subprocess() -> bool {
    std::env::var_os(AS_USER).is_some()
}

/// Returns whether this process runs without root.
pub(crate) fn is_unprivileged() -> bool {
    !rustix::process::geteuid().is_root()
}

pub(crate) async fn prepare() -> Result<oci::Oci, Unavailable> {
    oci::Oci::prepare_as("rootless").await
}

/// Runs the suite as an unprivileged user. Returns its summary line, which starts with `summary`, and prints
/// all other lines.
pub(crate) fn run_unprivileged(filters: &[String], summary: &str) -> Result<String, Unavailable> {
    let unavailable = |error: std::io::Error| Unavailable::new("rootless", error.to_string());
    let home = tempfile::tempdir().map_err(unavailable)?;
    std::os::unix::fs::chown(home.path(), Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID))
        .map_err(unavailable)?;
    // Use `/proc/self/exe`, because the binary's real path may be inaccessible to other users.
    let mut child = Command::new("/proc/self/exe")
        .args(filters)
        .uid(UNPRIVILEGED_ID)
        .gid(UNPRIVILEGED_ID)
        .current_dir("/")
        .env(AS_USER, "1")
        .env("HOME", home.path())
        .env("TMPDIR", home.path())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(unavailable)?;
    let mut last = None;
    for line in child.stdout.take().into_iter().flat_map(|stdout| BufReader::new(stdout).lines()) {
        let line = line.map_err(unavailable)?;
        match line.starts_with(summary) && line.contains(" passed, ") {
            true => last = Some(line),
            false if line.is_empty() => {}
            false => println!("{line}"),
        }
    }
    let status = child.wait().map_err(unavailable)?;
    last.ok_or_else(|| {
        Unavailable::new("rootless", format!("the unprivileged subprocess exited with {status}"))
    })
}
