//! A connection to a port of a container, for an agent that lacks the right to enter the container's network itself.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::process::ExitCode;

use barque_host::netns::network_of;
use barque_host::port;
use nix::sched::{CloneFlags, setns};

use crate::descriptor;

/// The flag that asks for it, before the ids of the shim and of the container's first process, and the port.
pub(crate) const DIAL: &str = "--dial";
/// The exit code if nobody listens.
pub(crate) const EXIT_REFUSED: u8 = 3;

/// Connects, and hands the connection over through standard input, which is a socket.
///
/// Must be called before the process has any other thread: only then it may enter a namespace of users.
pub(super) fn run(numbers: &[OsString]) -> ExitCode {
    let numbers: Option<Vec<&str>> = numbers.iter().map(|number| number.to_str()).collect();
    let Some([shim, first, port]) = numbers.as_deref() else { return super::usage() };
    match dial(shim, first, port) {
        Ok(()) => ExitCode::SUCCESS,
        Err(err) if err.kind() == io::ErrorKind::ConnectionRefused => ExitCode::from(EXIT_REFUSED),
        Err(err) => {
            eprintln!("{err}");
            ExitCode::FAILURE
        }
    }
}

fn dial(shim: &str, first: &str, port: &str) -> io::Result<()> {
    let port = port.parse().map_err(io::Error::other)?;
    let users = File::open(format!("/proc/{shim}/ns/user"))?;
    // Who made this namespace is root in it, and its networks are root's.
    setns(users.as_fd(), CloneFlags::CLONE_NEWUSER)?;
    setns(network_of(first)?.as_fd(), CloneFlags::CLONE_NEWNET)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let connected = runtime.block_on(async { port::connect(port).await?.into_std() })?;
    descriptor::send(io::stdin(), connected)
}
