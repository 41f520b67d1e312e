//! Process identities that are safe against PID reuse.

use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use procfs::process::{Process, Stat};
use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};

/// The directories that are searched for the host's programs. A shim has no environment.
pub(crate) const SYSTEM_PATH: &str = "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/run/wrappers/bin";

/// The kernel's boot ID. It changes on every boot, so it is part of every process identity.
static BOOT_ID: LazyLock<String> = LazyLock::new(|| {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
});

/// A process, identified by its PID and start time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessIdentity {
    pub(crate) pid: u32,
    /// Start time in clock ticks since boot. A PID is not reused within one tick.
    pub(crate) start_ticks: u64,
    /// The boot ID, because PIDs and ticks restart after a reboot.
    pub(crate) boot_id: String,
}

impl ProcessIdentity {
    /// Returns the identity of the process that currently has this PID.
    pub(crate) fn from_pid(pid: u32) -> Option<Self> {
        stat(pid).map(|(_state, start_ticks)| Self { pid, start_ticks, boot_id: BOOT_ID.clone() })
    }

    /// Returns whether the process was started since the last boot.
    pub(crate) fn is_from_current_boot(&self) -> bool {
        self.boot_id == *BOOT_ID
    }

    /// Returns whether the process is still running. A zombie counts as exited.
    pub(crate) fn is_alive(&self) -> bool {
        self.is_from_current_boot()
            && stat(self.pid).is_some_and(|(state, start_ticks)| {
                start_ticks == self.start_ticks && !matches!(state, 'Z' | 'X')
            })
    }

    /// Kills the process, unless its PID now belongs to another process.
    pub(crate) fn kill(&self) {
        if !self.is_alive() {
            return;
        }
        if let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw) {
            // The process may have exited in the meantime.
            let _ = rustix::process::kill_process(pid, Signal::KILL);
        }
    }
}

/// Returns the path of one of the host's programs.
pub(crate) fn find_program(name: &str) -> Option<PathBuf> {
    std::env::split_paths(SYSTEM_PATH).map(|directory| directory.join(name)).find(|path| path.is_file())
}

/// Returns the children of this process, including zombies.
pub(crate) fn children() -> Vec<Pid> {
    let current = std::process::id().cast_signed();
    all().filter(|stat| stat.ppid == current).filter_map(|stat| Pid::from_raw(stat.pid)).collect()
}

/// The status of every process. Processes that exit during the scan are skipped.
pub(crate) fn all() -> impl Iterator<Item = Stat> {
    procfs::process::all_processes().into_iter().flatten().filter_map(|process| process.ok()?.stat().ok())
}

/// Opens the `/proc` directory of a process, if the process exists.
pub(crate) fn open(pid: u32) -> Option<Process> {
    Process::new(pid.try_into().ok()?).ok()
}

/// Reads the state letter and start time from `/proc/<pid>/stat`.
fn stat(pid: u32) -> Option<(char, u64)> {
    open(pid)?.stat().ok().map(|stat| (stat.state, stat.starttime))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_pid_is_a_different_process() {
        let current = ProcessIdentity::from_pid(std::process::id()).unwrap();
        assert!(current.is_alive());
        assert!(!current.boot_id.is_empty());
        let later = ProcessIdentity { start_ticks: current.start_ticks + 1, ..current.clone() };
        let from_previous_boot = ProcessIdentity { boot_id: "another".to_owned(), ..current };
        for other in [later, from_previous_boot] {
            assert!(!other.is_alive());
            other.kill();
        }
    }
}
