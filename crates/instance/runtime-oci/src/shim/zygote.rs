//! The zygote: a process that has loaded the program once, and forks a shim whenever its agent asks for one.
//!
//! To load the program means to relocate some hundred pages. Shims that are forked do not wait for that, and share them.
//!
//! ```text
//! agent: one end of a new socket, over standard input --> zygote forks --> shim reads its directory there, and says how it began
//! ```
//!
//! **Invariants**: it knows nothing of any task, so that no shim inherits anything of another. It ends with its agent, and no shim with it.

use std::collections::BTreeSet;
use std::ffi::OsString;

use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;

use std::os::unix::net::UnixStream;

use nix::sys::signal::{SigHandler, Signal, signal};

use super::{fork, live};
use crate::descriptor;
use crate::layout::TaskDir;

/// Precedes the directory that contains the task directories. The zygote does not use that argument, but its shims inherit it, which
/// identifies their runtime (see `orphans`).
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

    Ok(live(&task, false, agent))
}

/// Whether children that have ended wait until they are reaped.
#[expect(unsafe_code, reason = "neither of the two is a handler that would run")]
fn keep_exit_codes(keeps: bool) -> io::Result<()> {
    // SAFETY: no function of ours is installed.
    unsafe { signal(Signal::SIGCHLD, if keeps { SigHandler::SigDfl } else { SigHandler::SigIgn }) }?;
    Ok(())
}
