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
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;

use nix::sys::signal::{SigHandler, Signal, signal};

use super::{TASK_DIR, fork, live};
use crate::layout::TaskDir;
use crate::{descriptor, process};

/// Before a word that is longer than any directory of a task: its room is used for that.
pub(crate) const ZYGOTE: &str = "--zygote";

/// Returns as soon as it is there, in a session of its own. Its last two words take `room_bytes` of the command line.
pub(super) fn daemonize(room_bytes: usize) -> io::Result<()> {
    fork::close_all_but(&BTreeSet::new());
    fork::fork(|| i32::from(serve(room_bytes).is_err())).map(drop)
}

fn serve(room_bytes: usize) -> io::Result<()> {
    rustix::process::setsid()?;
    keep_exit_codes(false)?;
    while let Some(socket) = descriptor::receive(io::stdin())? {
        fork::fork(|| become_shim(socket.into(), room_bytes).unwrap_or(1))?;
    }
    Ok(())
}

fn become_shim(mut agent: UnixStream, room_bytes: usize) -> io::Result<i32> {
    keep_exit_codes(true)?;
    let mut dir = Vec::new();
    agent.read_to_end(&mut dir)?;
    let task = TaskDir(OsString::from_vec(dir).into());
    // It is for people who list processes: a shim works under any name.
    let _ = show(&task, room_bytes);
    Ok(live(&task, false, agent))
}

/// Whether children that have ended wait until they are reaped.
#[expect(unsafe_code, reason = "neither of the two is a handler that would run")]
fn keep_exit_codes(keeps: bool) -> io::Result<()> {
    // SAFETY: no function of ours is installed.
    unsafe { signal(Signal::SIGCHLD, if keeps { SigHandler::SigDfl } else { SigHandler::SigIgn }) }?;
    Ok(())
}

/// Gives this process the command line of a shim that was started by itself.
fn show(task: &TaskDir, room_bytes: usize) -> Option<()> {
    let mut words = [TASK_DIR.as_bytes(), task.0.as_os_str().as_bytes()].join(&0);
    words.truncate(room_bytes - 1);
    words.resize(room_bytes, 0);
    let start = process::end_of_command_line()?.checked_sub(room_bytes as u64)?;
    File::options().write(true).open("/proc/self/mem").ok()?.write_all_at(&words, start).ok()
}
