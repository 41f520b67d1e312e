//! Starts a process in a running container, for exec sessions and health checks.
//!
//! A container with `SYS_PTRACE` controls every process in its PID namespace, and libcontainer's own exec
//! enters that namespace first, with the host's root directory and all capabilities (the class of
//! CVE-2016-9962). Here a fork of the shim stays outside the PID namespace until it is confined and has
//! executed the init program. Only the child of that program is visible to the container.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use barque_host::cgroup::{self, CgroupLayout};
use libcontainer::syscall::syscall::create_syscall;
use rustix::io::FdFlags;
use rustix::process::{Pid, WaitId, WaitIdOptions};
use rustix::termios::Winsize;
use rustix::thread::ThreadNameSpaceType;
use serde_json::Value;

use super::child::Child;
use super::error::{ShimError, failed};
use super::fork;
use super::init::Role;
use super::program::{self, Program};

/// How long the shim waits for a process to call `execve`. A container can stop the process before it does.
pub(super) const EXEC_TIMEOUT: Duration = Duration::from_secs(10);

/// The running container that a new process joins.
pub(super) struct Target<'a> {
    pub(super) first_process: &'a Child,
    pub(super) namespaces: ThreadNameSpaceType,
    pub(super) cgroup: (&'a CgroupLayout, &'a str),
    pub(super) program: &'a Program,
}

/// The standard streams of the new process.
pub(super) enum Stdio<'a> {
    /// Input, output and error.
    Pipes([OwnedFd; 3]),
    /// A new terminal, whose master is sent over the socket.
    Terminal { socket: BorrowedFd<'a>, size: Winsize },
}

/// Returns the namespaces that an OCI configuration gives a container. It shares all others with the shim.
pub(super) fn namespaces(config: &Value) -> ThreadNameSpaceType {
    let listed = config["linux"]["namespaces"].as_array().into_iter().flatten();
    let flags = listed.filter_map(|namespace| match namespace["type"].as_str()? {
        "cgroup" => Some(ThreadNameSpaceType::CONTROL_GROUP),
        "ipc" => Some(ThreadNameSpaceType::INTER_PROCESS_COMMUNICATION),
        "mount" => Some(ThreadNameSpaceType::MOUNT),
        "network" => Some(ThreadNameSpaceType::NETWORK),
        "pid" => Some(ThreadNameSpaceType::PROCESS_ID),
        "uts" => Some(ThreadNameSpaceType::HOST_NAME_AND_NIS_DOMAIN_NAME),
        _ => None,
    });
    flags.collect()
}

impl Target<'_> {
    /// Starts a program as a child of the shim. After an error, the caller must reap any unknown children.
    pub(super) fn spawn(
        &self,
        args: &[String],
        env: &[String],
        stdio: &Stdio<'_>,
    ) -> Result<Child, ShimError> {
        let (reports, reporter) = UnixStream::pair().map_err(failed("create a socket"))?;
        fork::in_child(|| self.enter(args, env, stdio, &reporter).map(|never| match never {}))?;
        drop(reporter);
        let name = args.first().map_or("", String::as_str);
        let pid = read_report(reports).map_err(failed(format!("run '{name}'")))?;
        // A container that traces the new process can forge the report, so verify that the PID is a child of
        // the shim.
        let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        rustix::process::waitid(WaitId::Pid(pid), peek).map_err(failed("find the new process"))?;
        Child::new(pid).map_err(failed("watch the new process"))
    }

    /// Runs in a fork of the shim.
    fn enter(
        &self,
        args: &[String],
        env: &[String],
        stdio: &Stdio<'_>,
        reporter: &UnixStream,
    ) -> Result<Infallible, ShimError> {
        let syscall = create_syscall();
        let process = &self.program.process;
        let path = format!("/proc/{}/ns/user", self.first_process.pid);
        let user_namespace = self.program.mapped_user.map(|_| File::open(path)).transpose();
        let user_namespace = user_namespace.map_err(failed("open the user namespace"))?;
        if let Some(profile) = process.apparmor_profile() {
            libcontainer::apparmor::apply_profile(profile).map_err(failed("apply the AppArmor profile"))?;
        }
        syscall.close_range(0).map_err(failed("mark descriptors close-on-exec"))?;
        cgroup::join(self.cgroup.0, self.cgroup.1, self.first_process.pid)
            .map_err(failed("join the cgroup"))?;
        for limit in process.rlimits().iter().flatten() {
            syscall.set_rlimit(limit).map_err(failed("set a resource limit"))?;
        }
        program::reset_priorities();
        if let Stdio::Pipes([input, output, error]) = stdio {
            nix::unistd::dup2_stdin(input)
                .and_then(|()| nix::unistd::dup2_stdout(output))
                .and_then(|()| nix::unistd::dup2_stderr(error))
                .map_err(failed("connect the standard streams"))?;
            self.program.own_standard_streams()?;
        }
        // The PID namespace applies only to children.
        rustix::thread::move_into_thread_name_spaces(self.first_process.fd(), self.namespaces)
            .map_err(failed("join the namespaces"))?;
        self.program.confine(user_namespace.as_ref())?;
        if let Stdio::Terminal { socket, size } = stdio {
            libcontainer::tty::setup_console(syscall.as_ref(), socket.as_raw_fd(), false)
                .map_err(failed("open a terminal"))?;
            // The program can run without a terminal size.
            let _ = rustix::termios::tcsetwinsize(io::stdin().as_fd(), *size);
        }
        rustix::io::fcntl_setfd(reporter, FdFlags::empty()).map_err(failed("pass the report socket"))?;
        self.program.exec_init(Role::Spawn(reporter.as_raw_fd()), args, env).map_err(failed("run init"))
    }
}

/// Reads the report of [`Role::Spawn`], which ends when the program has been executed.
fn read_report(reports: UnixStream) -> io::Result<Pid> {
    reports.set_read_timeout(Some(EXEC_TIMEOUT))?;
    let mut bytes = Vec::new();
    reports.take(8).read_to_end(&mut bytes)?;
    let lowest = bytes.as_chunks::<4>().0.iter().copied().map(i32::from_ne_bytes).min().unwrap_or(0);
    if lowest < 0 {
        return Err(io::Error::from_raw_os_error(lowest.saturating_neg()));
    }
    Pid::from_raw(lowest).ok_or_else(|| io::Error::other("init reported no process"))
}
