//! A helper process that connects to a container's port, for a rootless agent that cannot enter the
//! container's network namespace.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::process::ExitCode;

use barque_host::netns::open_netns;
use barque_host::port;
use nix::sched::{CloneFlags, setns};

use crate::descriptor;

/// The flag that selects this mode. It is followed by the shim's PID, the container's init PID and the port.
pub(crate) const DIAL: &str = "--dial";
/// The exit code for a refused connection.
pub(crate) const EXIT_REFUSED: u8 = 3;

/// Connects to the port and passes the connection back over standard input, which is a Unix socket.
///
/// Must be called while the process is single-threaded, which entering a user namespace requires.
pub(super) fn run(arguments: &[OsString]) -> ExitCode {
    let arguments: Option<Vec<&str>> = arguments.iter().map(|number| number.to_str()).collect();
    let Some([shim, init, port]) = arguments.as_deref() else { return super::usage() };
    match dial(shim, init, port) {
        Ok(()) => ExitCode::SUCCESS,
        Err(err) if err.kind() == io::ErrorKind::ConnectionRefused => ExitCode::from(EXIT_REFUSED),
        Err(err) => {
            eprintln!("{err}");
            ExitCode::FAILURE
        }
    }
}

fn dial(shim: &str, init: &str, port: &str) -> io::Result<()> {
    let port = port.parse().map_err(io::Error::other)?;
    let user_namespace = File::open(format!("/proc/{shim}/ns/user"))?;
    // The user who created this namespace is root in it and may enter its network namespaces.
    setns(user_namespace.as_fd(), CloneFlags::CLONE_NEWUSER)?;
    setns(open_netns(init)?.as_fd(), CloneFlags::CLONE_NEWNET)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let connected = runtime.block_on(async { port::connect(port).await?.into_std() })?;
    descriptor::send(io::stdin(), connected)
}
