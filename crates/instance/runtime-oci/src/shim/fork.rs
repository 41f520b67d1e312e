//! Forking, and setup helpers for the child process.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::os::fd::RawFd;
use std::panic::{AssertUnwindSafe, catch_unwind};

use nix::unistd::ForkResult;
use rustix::process::{DumpableBehavior, Pid, WaitOptions};

use super::error::{ShimError, failed};

/// Runs `work` in a child process, which exits with its result.
///
/// The calling process must be single-threaded, because locks held by other threads would never be released
/// in the child. The shim has only one thread.
#[expect(unsafe_code, reason = "fork is safe in a single-threaded process, which a shim is by construction")]
pub(super) fn fork(work: impl FnOnce() -> i32) -> io::Result<Pid> {
    // SAFETY: a shim never starts a thread before forking.
    match unsafe { nix::unistd::fork() }? {
        ForkResult::Parent { child } => Pid::from_raw(child.as_raw())
            .ok_or_else(|| io::Error::other("fork returned an invalid process ID")),
        ForkResult::Child => {
            // A panic must not unwind into the parent's code.
            let code = catch_unwind(AssertUnwindSafe(work)).unwrap_or(101);
            std::process::exit(code)
        }
    }
}

/// Runs `work` in a child process and waits for it. Use this for changes to process state that must not
/// affect the caller.
///
/// # Errors
///
/// Returns the error of `work`, or a message if the fork fails or the child exits without reporting a result.
pub(super) fn in_child(work: impl FnOnce() -> Result<(), ShimError>) -> Result<(), ShimError> {
    let (mut reader, writer) = io::pipe().map_err(failed("create a pipe"))?;
    let mut writer = Some(writer);
    let child = fork(|| {
        let result = work();
        let (code, text) = result.map_or_else(|err| (1, err.to_string()), |()| (0, String::new()));
        if let Some(writer) = &mut writer {
            let _ = writer.write_all(text.as_bytes());
        }
        code
    });
    // Close the parent's write end so that the read ends when the child exits.
    drop(writer);
    let child = child.map_err(failed("fork"))?;
    let mut text = String::new();
    let _ = reader.read_to_string(&mut text);
    match rustix::process::waitpid(Some(child), WaitOptions::empty()) {
        Ok(Some((_, status))) if status.exit_status() == Some(0) => Ok(()),
        _ if text.is_empty() => Err(ShimError::ChildDied),
        _ => Err(ShimError::Child(text)),
    }
}

/// Makes this process non-dumpable until its next `execve`. Otherwise, once it has dropped its capabilities,
/// any process of the same user could reach the host through its directory in `/proc`.
pub(super) fn forbid_inspection() -> Result<(), ShimError> {
    rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable)
        .map_err(failed("make the process non-dumpable"))
}

/// Closes every descriptor except the standard streams and those in `keep`.
pub(super) fn close_all_but(keep: &BTreeSet<RawFd>) {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else { return };
    let open: Vec<RawFd> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter(|fd| *fd > 2 && !keep.contains(fd))
        .collect();
    for fd in open {
        // The descriptor that listed the directory is already closed.
        let _ = nix::unistd::close(fd);
    }
}
