//! Finds the processes of containers, and their sockets.

use super::{Endpoint, FaultError};
use barque_runtime::Protocol;
use procfs::net::{TcpState, UdpState};
use procfs::process::{FDTarget, Process};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

/// The length to which the kernel truncates the name of a process.
const NAME_BYTES_MAX: usize = 15;

fn all() -> impl Iterator<Item = Process> {
    procfs::process::all_processes().into_iter().flatten().flatten()
}

fn mount_namespace(process: impl Display) -> io::Result<u64> {
    Ok(fs::metadata(format!("/proc/{process}/ns/mnt"))?.ino())
}

/// Returns the processes of the container whose init process is `init`. They are identified by their mount namespace,
/// because a container can share the host's PID namespace.
///
/// # Errors
///
/// Fails if `init` has exited or is not in a container.
pub fn container_processes(init: u32) -> Result<Vec<Process>, FaultError> {
    let namespace = mount_namespace(init).map_err(FaultError::Processes)?;
    if mount_namespace("self").is_ok_and(|own| own == namespace) {
        return Err(FaultError::Processes(io::ErrorKind::NotFound.into()));
    }

    Ok(all().filter(|process| mount_namespace(process.pid).is_ok_and(|found| found == namespace)).collect())
}

/// Returns the processes whose command lines name a path below `directory`.
pub fn processes_using(directory: &Path) -> Vec<Process> {
    let is_below = |argument: &String| Path::new(argument).starts_with(directory);
    all().filter(|process| process.cmdline().is_ok_and(|arguments| arguments.iter().any(is_below))).collect()
}

/// Sends `SIGKILL` if `force` is set, or else `SIGTERM`, to the `processes` that `killall name` would select. Returns
/// their number.
pub fn signal_by_name(processes: &[Process], name: &str, force: bool) -> usize {
    let signal = if force { Signal::KILL } else { Signal::TERM };
    let short_name = name.get(..NAME_BYTES_MAX).unwrap_or(name);

    let send = |process: &Process| {
        let handle = pidfd_open(Pid::from_raw(process.pid)?, PidfdFlags::empty()).ok()?;
        // `process` holds its directory open, so a successful read proves that the ID was not reused.
        (process.stat().ok()?.comm == short_name).then_some(())?;
        pidfd_send_signal(&handle, signal).ok()
    };
    processes.iter().filter_map(send).count()
}

/// Returns the addresses at which `processes` accept traffic in the network namespace of this process.
///
/// # Errors
///
/// Fails if the kernel's tables of sockets cannot be read.
pub fn listening_endpoints(processes: &[Process]) -> Result<Vec<Endpoint>, FaultError> {
    let descriptors = processes.iter().filter_map(|process| process.fd().ok()).flatten().flatten();
    let inodes: BTreeSet<u64> = descriptors
        .filter_map(|found| if let FDTarget::Socket(inode) = found.target { Some(inode) } else { None })
        .collect();

    // The tables for IPv6 are missing if the host has disabled it.
    let unreadable = |error| FaultError::Processes(io::Error::other(error));
    let tcp = [procfs::net::tcp().map_err(unreadable)?, procfs::net::tcp6().unwrap_or_default()].concat();
    let udp = [procfs::net::udp().map_err(unreadable)?, procfs::net::udp6().unwrap_or_default()].concat();

    let tcp = tcp.iter().filter(|socket| socket.state == TcpState::Listen && inodes.contains(&socket.inode));
    let udp = udp.iter().filter(|socket| socket.state == UdpState::Close && inodes.contains(&socket.inode));

    let tcp = tcp.map(|socket| (Protocol::Tcp, socket.local_address));
    Ok(tcp.chain(udp.map(|socket| (Protocol::Udp, socket.local_address))).collect())
}
