//! Child processes of the shim, watched through pidfds.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::process::{Pid, PidfdFlags, Signal, WaitOptions, WaitStatus};

/// A child process and the pidfd that signals its exit.
pub(super) struct Child {
    pub(super) pid: Pid,
    pidfd: OwnedFd,
}

impl Child {
    pub(super) fn new(pid: Pid) -> io::Result<Self> {
        Ok(Self { pid, pidfd: rustix::process::pidfd_open(pid, PidfdFlags::empty())? })
    }

    pub(super) fn fd(&self) -> BorrowedFd<'_> {
        self.pidfd.as_fd()
    }

    /// Returns the exit code if the process has exited (128 + n for signal n).
    pub(super) fn try_reap(&self) -> Option<i32> {
        match rustix::process::waitpid(Some(self.pid), WaitOptions::NOHANG) {
            Ok(Some((_, status))) => Some(exit_code(status)),
            Ok(None) => None,
            // Unreachable, because only the shim reaps its children, but an exit code is still required.
            Err(_) => Some(-1),
        }
    }

    pub(super) fn kill_and_reap(&self) -> i32 {
        let _ = rustix::process::kill_process(self.pid, Signal::KILL);
        match rustix::process::waitpid(Some(self.pid), WaitOptions::empty()) {
            Ok(Some((_, status))) => exit_code(status),
            Ok(None) | Err(_) => -1,
        }
    }
}

/// Converts a wait status to an exit code (128 + n for signal n).
fn exit_code(status: WaitStatus) -> i32 {
    status.exit_status().or_else(|| status.terminating_signal().map(|signal| 128 + signal)).unwrap_or(-1)
}
