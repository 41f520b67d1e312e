//! The rootless `oci` runtime. It runs in this process if that is unprivileged, and otherwise in an
//! unprivileged subprocess.

use std::os::unix::process::CommandExt;
use std::process::Command;

use barque_test_support::need::UNPRIVILEGED_ID;

/// Set for the subprocess that [`run_unprivileged`] runs, which tests only this runtime.
const AS_USER: &str = "BARQUE_CONFORMANCE_AS_USER";

/// Returns whether this is the unprivileged subprocess started by [`run_unprivileged`].
pub(crate) fn is_subprocess() -> bool {
    std::env::var_os(AS_USER).is_some()
}

/// Returns whether this process runs without root.
pub(crate) fn is_unprivileged() -> bool {
    !rustix::process::geteuid().is_root()
}

/// Runs the suite as an unprivileged user, and returns whether it passed.
pub(crate) fn run_unprivileged() -> bool {
    let home = tempfile::tempdir().expect("create a directory");
    std::os::unix::fs::chown(home.path(), Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID))
        .expect("change its owner");

    // Use `/proc/self/exe`, because the binary's real path may be inaccessible to other users.
    Command::new("/proc/self/exe")
        .args(std::env::args_os().skip(1))
        .uid(UNPRIVILEGED_ID)
        .gid(UNPRIVILEGED_ID)
        .current_dir("/")
        .env(AS_USER, "1")
        .env("HOME", home.path())
        .env("TMPDIR", home.path())
        .status()
        .expect("start the unprivileged subprocess")
        .success()
}
