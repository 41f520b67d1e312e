//! Forking, and what a child must see to.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::os::fd::RawFd;
use std::panic::{AssertUnwindSafe, catch_unwind};

use nix::unistd::ForkResult;
use rustix::process::{DumpableBehavior, Pid, WaitOptions};

use super::error::{ShimError, failed};

/// Runs `work` in a child process, which ends with its result as exit code.
///
/// Only for processes of one thread: another thread's locks would stay locked in the child for ever. The shim has no
/// second thread.
#[expect(unsafe_code, reason = "fork is safe in a process of one thread, which a shim is by construction")]
pub(super) fn fork(work: impl FnOnce() -> i32) -> io::Result<Pid> {
    // SAFETY: a shim never starts a thread before forking.
    match unsafe { nix::unistd::fork() }? {
        ForkResult::Parent { child } => {
            Pid::from_raw(child.as_raw()).ok_or_else(|| io::Error::other("fork gave no process id"))
        }
        ForkResult::Child => {
            // A panic must not run on into the parent's code.
            let code = catch_unwind(AssertUnwindSafe(work)).unwrap_or(101);
            std::process::exit(code)
        }
    }
}

/// Runs `work` in a child process and waits for it: for what changes a process and must not change this one.
///
/// # Errors
/// What `work` says; or that there was no child or no word from it.
pub(super) fn in_child(work: impl FnOnce() -> Result<(), ShimError>) -> Result<(), ShimError> {
    let (mut said, say) = io::pipe().map_err(failed("create a pipe"))?;
    let mut say = Some(say);
    let child = fork(|| {
        let result = work();
        let (code, text) = result.map_or_else(|err| (1, err.to_string()), |()| (0, String::new()));
        if let Some(say) = &mut say {
            let _ = say.write_all(text.as_bytes());
        }
        code
    });
    // Only the child's end is left, so that its word ends with it.
    drop(say);
    let child = child.map_err(failed("fork"))?;
    let mut text = String::new();
    let _ = said.read_to_string(&mut text);
    match rustix::process::waitpid(Some(child), WaitOptions::empty()) {
        Ok(Some((_, status))) if status.exit_status() == Some(0) => Ok(()),
        _ if text.is_empty() => Err(ShimError::ChildDied),
        _ => Err(ShimError::Child(text)),
    }
}

/// Makes this process non-dumpable until its next `execve`. Otherwise, once it has dropped its capabilities, any process
/// of the same user could reach the host through its directory in `/proc`.
pub(super) fn forbid_inspection() -> Result<(), ShimError> {
    rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable)
        .map_err(failed("make the process non-dumpable"))
}

/// Closes every descriptor but the standard three and those to keep.
pub(super) fn close_all_but(keep: &BTreeSet<RawFd>) {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else { return };
    let open: Vec<RawFd> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter(|fd| *fd > 2 && !keep.contains(fd))
        .collect();
    for fd in open {
        // The one that listed the directory is closed already.
        let _ = nix::unistd::close(fd);
    }
}
