//! Pseudo-terminals, which are opened inside a container and passed to the shim over a socket.

use std::fs::{self, File};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use crate::descriptor;
use crate::protocol::{Failure, FailureKind};

/// The socket over which a container's process sends its terminal.
#[derive(Debug)]
pub(super) struct TerminalSocket {
    /// The socket path that is passed to libcontainer.
    pub(super) path: PathBuf,
    listener: UnixListener,
}

impl TerminalSocket {
    /// Listens on the socket `name` in `dir`.
    pub(super) fn listen(dir: &Path, name: &str) -> Result<Self, Failure> {
        preload_libraries();
        let open = File::open(dir).map_err(|err| failed(&err))?;
        // Socket addresses have a short length limit, which the directory's path may exceed.
        let listener = UnixListener::bind(format!("/proc/self/fd/{}/{name}", open.as_raw_fd()));
        Ok(Self { path: dir.join(name), listener: listener.map_err(|err| failed(&err))? })
    }

    /// Receives the terminal after libcontainer has returned. It has already been sent, so this does not
    /// block.
    pub(super) fn receive(self) -> Result<OwnedFd, Failure> {
        self.listener.set_nonblocking(true).map_err(|err| failed(&err))?;
        let (stream, _) = self.listener.accept().map_err(|err| failed(&err))?;
        receive(&stream)
    }
}

/// Receives the master of a terminal that has already been sent.
pub(super) fn receive(stream: &UnixStream) -> Result<OwnedFd, Failure> {
    stream.set_nonblocking(true).map_err(|err| failed(&err))?;
    let sent = descriptor::receive(stream).map_err(|err| failed(&err))?;
    let terminal = sent.ok_or_else(|| failed(&"the container's process did not send one"))?;
    rustix::io::ioctl_fionbio(&terminal, true).map_err(|err| failed(&err))?;
    Ok(terminal)
}

/// Before glibc 2.33, the first `openpty` of a process looks up the group `tty`. Inside a container that
/// would load NSS modules from the image into a fork of the shim, so the shim makes the first call itself.
pub(super) fn preload_libraries() {
    let _ = nix::pty::openpty(None, None);
}

impl Drop for TerminalSocket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

fn failed(err: &dyn std::fmt::Display) -> Failure {
    Failure::new(FailureKind::Start, format!("failed to set up the terminal: {err}"))
}
