//! Child processes of the shim, watched through pidfds.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::process::{Pid, PidfdFlags, Signal, WaitOptions, WaitStatus};

/// A process of ours and the descriptor that tells its end.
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

    /// Its exit code if it has ended; 128 + n if signal n ended it.
    pub(super) fn try_reap(&self) -> Option<i32> {
        match rustix::process::waitpid(Some(self.pid), WaitOptions::NOHANG) {
            Ok(Some((_, status))) => Some(exit_code(status)),
            Ok(None) => None,
            // Nobody else reaps our children, so this does not happen; a code is needed all the same.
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

/// 128 + n if signal n ended it.
fn exit_code(status: WaitStatus) -> i32 {
    status.exit_status().or_else(|| status.terminating_signal().map(|signal| 128 + signal)).unwrap_or(-1)
}
