//! The zygote: a process that loads the binary once and forks a shim for each request from its agent.
//!
//! Loading the binary relocates several hundred pages. Forked shims skip that work and share the pages.
//!
//! ```text
//! agent sends a new socket over standard input --> zygote forks --> shim reads its directory from the socket and reports its startup result
//! ```
//!
//! **Invariants**: the zygote holds no task state, so no shim inherits anything from another. It exits with
//! its agent, but its shims do not.

use std::collections::BTreeSet;
use std::ffi::OsString;

use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;

use std::os::unix::net::UnixStream;

use nix::sys::signal::{SigHandler, Signal, signal};

use super::{fork, run_shim};
use crate::descriptor;
use crate::layout::TaskDir;

/// Precedes the directory that contains the task directories. The zygote does not use that argument, but its
/// shims inherit it, which identifies their runtime (see `orphans`).
pub(crate) const ZYGOTE: &str = "--zygote";

/// Returns as soon as it is there, in a session of its own.
pub(super) fn daemonize() -> io::Result<()> {
    fork::close_all_but(&BTreeSet::new());
    fork::fork(|| i32::from(serve().is_err())).map(drop)
}

fn serve() -> io::Result<()> {
    rustix::process::setsid()?;
    keep_exit_codes(false)?;
    while let Some(socket) = descriptor::receive(io::stdin())? {
        fork::fork(|| become_shim(socket.into()).unwrap_or(1))?;
    }
    Ok(())
}

fn become_shim(mut agent: UnixStream) -> io::Result<i32> {
    keep_exit_codes(true)?;
    let mut dir = Vec::new();
    agent.read_to_end(&mut dir)?;
    let task = TaskDir(OsString::from_vec(dir).into());

    Ok(run_shim(&task, false, agent))
}

/// Sets whether exited children are kept for reaping or discarded automatically.
#[expect(unsafe_code, reason = "neither disposition installs a handler")]
fn keep_exit_codes(keeps: bool) -> io::Result<()> {
    // SAFETY: no handler function is installed.
    unsafe { signal(Signal::SIGCHLD, if keeps { SigHandler::SigDfl } else { SigHandler::SigIgn }) }?;
    Ok(())
}
