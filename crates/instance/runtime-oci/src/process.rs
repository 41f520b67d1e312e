//! Processes by identity: a process id alone may have come to mean another process.

use std::fs;
use std::sync::LazyLock;

use procfs::process::{Process, Stat};
use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};

/// What the kernel calls the time since it was started: another one each time, so it is as good as a part of every process id.
static BOOT_ID: LazyLock<String> = LazyLock::new(|| {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
});

/// A process that once ran: its id, and when it started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessIdentity {
    pub(crate) pid: u32,
    /// Clock ticks after boot; an id is not given again within the same tick.
    pub(crate) start_ticks: u64,
    /// Which boot that was: after the next one, ids and ticks begin anew. Empty in records of before it was written down.
    #[serde(default)]
    pub(crate) boot_id: String,
}

impl ProcessIdentity {
    /// The process that has this id now.
    pub(crate) fn of(pid: u32) -> Option<Self> {
        stat(pid).map(|(_state, start_ticks)| Self { pid, start_ticks, boot_id: BOOT_ID.clone() })
    }

    /// Whether it was started since the last boot, as far as its record tells.
    pub(crate) fn is_of_this_boot(&self) -> bool {
        self.boot_id.is_empty() || self.boot_id == *BOOT_ID
    }

    /// Whether it still runs. A zombie has ended: it only waits to be noticed.
    pub(crate) fn is_alive(&self) -> bool {
        self.is_of_this_boot()
            && stat(self.pid).is_some_and(|(state, start_ticks)| {
                start_ticks == self.start_ticks && !matches!(state, 'Z' | 'X')
            })
    }

    /// Kills it if it still is the same process.
    pub(crate) fn kill(&self) {
        if !self.is_alive() {
            return;
        }
        if let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw) {
            // It may have ended in between, which is what was wanted.
            let _ = rustix::process::kill_process(pid, Signal::KILL);
        }
    }
}

/// The processes whose parent is this one, zombies included.
pub(crate) fn children() -> Vec<Pid> {
    let me = std::process::id().cast_signed();
    all().filter(|stat| stat.ppid == me).filter_map(|stat| Pid::from_raw(stat.pid)).collect()
}

/// The status of every process. Processes that exit during the scan are skipped.
pub(crate) fn all() -> impl Iterator<Item = Stat> {
    procfs::process::all_processes().into_iter().flatten().filter_map(|process| process.ok()?.stat().ok())
}

/// Opens the `/proc` directory of a process, if the process exists.
pub(crate) fn open(pid: u32) -> Option<Process> {
    Process::new(pid.try_into().ok()?).ok()
}

/// State letter and start time of `/proc/<pid>/stat`.
fn stat(pid: u32) -> Option<(char, u64)> {
    open(pid)?.stat().ok().map(|stat| (stat.state, stat.starttime))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_of_another_time_is_another_process() {
        let me = ProcessIdentity::of(std::process::id()).unwrap();
        assert!(me.is_alive());
        assert!(!me.boot_id.is_empty());
        let later = ProcessIdentity { start_ticks: me.start_ticks + 1, ..me.clone() };
        let of_last_boot = ProcessIdentity { boot_id: "another".to_owned(), ..me };
        for other in [later, of_last_boot] {
            assert!(!other.is_alive());
            other.kill();
        }
    }
}
