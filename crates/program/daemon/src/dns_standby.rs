//! The hidden `barque dns-standby` command, and how an agent starts it.

use crate::error::Error;
use crate::{descriptors, systemd};
use barque_agent::DnsStandbyLauncher;
use clap::Args;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Options of `barque dns-standby`. Its standard input is the listening control socket.
#[derive(Debug, Args)]
pub struct DnsStandbyOptions {
    /// Data directory of the agent
    #[arg(long, value_name = "PATH")]
    data_dir: PathBuf,
    /// Run the standby as a process that is not a child of the caller, and exit
    #[arg(long)]
    detach: bool,
}

/// Runs the command.
///
/// # Errors
///
/// Returns an error if the process was not started by an agent.
pub fn run(options: &DnsStandbyOptions) -> Result<(), Error> {
    if options.detach {
        // An agent that replaces its binary could not reap the standby afterwards.
        return Ok(command(&options.data_dir).spawn().map(drop)?);
    }

    // Signals for the agent's terminal or process group must not reach the standby.
    let _ = nix::unistd::setsid();
    let _ = nix::sys::prctl::set_name(c"barque-dns");
    descriptors::raise_limit();

    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(barque_agent::serve_dns_standby(listener, &options.data_dir))?)
}

fn command(data_dir: &Path) -> Command {
    let mut command = Command::new(crate::proxy::CURRENT_EXE);
    command.arg0("barque").arg("dns-standby").arg("--data-dir").arg(data_dir);
    systemd::detach(&mut command);
    command
}

/// Starts this binary as a standby.
#[derive(Debug)]
pub(crate) struct Launcher;

impl DnsStandbyLauncher for Launcher {
    fn launch(&self, listener: UnixListener, data_dir: &Path) -> io::Result<()> {
        let mut command = tokio::process::Command::from(command(data_dir));
        command.arg("--detach").current_dir("/").stdin(OwnedFd::from(listener));

        // Tokio reaps the child. A failure shows as the end of the control connection.
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(drop)
    }
}
