//! Outbound networking of a rootless task.
//!
//! `pasta` or `slirp4netns` creates an interface in the namespace of the task's bridge, and translates its packets to
//! sockets of the host. Neither forwards inbound connections, nor reaches the host's loopback addresses.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::Signal;

use super::child::Child;
use super::error::{ShimError, failed};
use super::fork;
use crate::process::find_program;

/// The address at which the helper forwards DNS queries to the host's resolver.
pub(crate) const RESOLVER: Ipv4Addr = Ipv4Addr::new(198, 18, 255, 3);

/// The helpers in the order of preference, with their arguments. They get the namespace as their standard input. The
/// subnet is reserved for benchmarks (RFC 2544), so it hides no real host.
const HELPERS: [(&str, &str); 2] = [
    (
        "pasta",
        "--foreground --quiet --ipv4-only --config-net --netns /proc/self/fd/0 --no-netns-quit --ns-ifname uplink \
         --address 198.18.255.100 --netmask 24 --gateway 198.18.255.2 --no-map-gw --dns-forward 198.18.255.3 \
         --tcp-ports none --udp-ports none --tcp-ns none --udp-ns none",
    ),
    (
        "slirp4netns",
        "--configure --mtu=65520 --cidr=198.18.255.0/24 --disable-host-loopback --enable-seccomp \
         --netns-type=path /proc/self/fd/0 uplink",
    ),
];

const START_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 2_000_000 };

/// The running helper. It ends with this value or with the shim.
pub(super) struct Uplink(pub(super) Child);

impl Uplink {
    /// Starts the first helper that works, and waits until `network` has a default route.
    ///
    /// # Errors
    ///
    /// Returns an error that names what to install or allow.
    pub(super) fn start(network: &File) -> Result<Self, ShimError> {
        File::options().read(true).write(true).open("/dev/net/tun").map_err(ShimError::NoTunDevice)?;

        let mut outcome = Err(ShimError::NoUplinkHelper);
        for (name, arguments) in HELPERS {
            if let Some(program) = find_program(name).filter(|_| outcome.is_err()) {
                outcome = Self::spawn(&program, arguments, network);
            }
        }
        outcome
    }

    fn spawn(program: &Path, arguments: &str, network: &File) -> Result<Self, ShimError> {
        let mut command = Command::new(program);
        command.args(arguments.split(' ')).stdout(Stdio::null()).stderr(Stdio::null());
        command.stdin(network.try_clone().map_err(failed("duplicate a descriptor"))?);

        let parent = rustix::process::getpid();
        let pid = fork::fork(|| {
            let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
            // The parent may have died before the death signal was set.
            if rustix::process::getppid() == Some(parent) {
                drop(command.exec());
            }
            1
        });
        let uplink = Self(pid.and_then(Child::new).map_err(failed("fork"))?);

        fork::in_child(|| {
            setns(network.as_fd(), CloneFlags::CLONE_NEWNET).map_err(failed("enter a network namespace"))?;
            if uplink.wait_for_route() { Ok(()) } else { Err(ShimError::UplinkFailed(program.to_owned())) }
        })?;
        Ok(uplink)
    }

    fn wait_for_route(&self) -> bool {
        let deadline = Instant::now() + START_TIMEOUT;

        while !fs::read_to_string("/proc/self/net/route")
            .is_ok_and(|routes| routes.contains("uplink\t00000000"))
        {
            let mut exit = [PollFd::from_borrowed_fd(self.0.fd(), PollFlags::IN)];
            if rustix::event::poll(&mut exit, Some(&POLL_INTERVAL)) == Ok(1) || Instant::now() > deadline {
                return false;
            }
        }
        true
    }
}

impl Drop for Uplink {
    fn drop(&mut self) {
        self.0.kill_and_reap();
    }
}
