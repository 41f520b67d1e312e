//! A minimal executable that sleeps forever and reaps orphaned processes in its PID namespace.
//!
//! Pause containers run it. The build script compiles it from `sleeper.c` and it is embedded here, so a host
//! needs neither a compiler nor a registry to create the pause image.

/// The statically linked executable.
pub const EXECUTABLE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/sleeper"));

/// Path of the executable in the image.
pub const PATH: &str = "/sleeper";

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::process::{Child, Command};

    use barque_test_support::wait;

    /// Returns the process state and whether the process ignores `SIGCHLD` (signal 17).
    fn state(child: &Child) -> (String, bool) {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
        let field =
            |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).unwrap().trim().to_owned();
        let ignored = u64::from_str_radix(&field("SigIgn:"), 16).unwrap();
        (field("State:"), ignored & 1 << 16 != 0)
    }

    #[test]
    fn sleeps_and_ignores_sigchld() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sleeper");
        std::fs::write(&path, EXECUTABLE).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        let mut child = Command::new(&path).spawn().unwrap();
        let asleep = ("S (sleeping)".to_owned(), true);
        wait::blocking(wait::TIMEOUT, || state(&child) == asleep);
        let actual = state(&child);
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(actual, asleep);
    }
}
