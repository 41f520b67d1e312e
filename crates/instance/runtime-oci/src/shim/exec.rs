//! Exec sessions: the streams of a command in a running container, or of a container's first process.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use barque_host::cgroup::CgroupLayout;
use rustix::process::{Pid, Signal};
use rustix::termios::Winsize;

use super::child::Child;
use super::container::Container;
use super::error::error_chain;
use super::join::Stdio;
use super::terminal;
use crate::protocol::{self, Exec, Failure, FailureKind, Kind};

/// Number of buffered bytes to or from a command at which backpressure is applied.
pub(super) const BACKLOG_BYTES_MAX: usize = 256 << 10;

/// A command that is running, or has exited and is being reported.
pub(super) struct Session {
    /// The command, until it is reaped. A first process belongs to its container instead.
    child: Option<Child>,
    /// The container whose first process this session is attached to.
    pub(super) container: Option<String>,
    tty: bool,
    /// The terminal, or the write end of standard input.
    stdin: Option<OwnedFd>,
    pub(super) to_stdin: Vec<u8>,
    close_stdin: bool,
    /// Read ends of standard output and standard error. With a terminal, the first carries both.
    outputs: [Option<OwnedFd>; 2],
}

impl Session {
    /// Starts a command in a container.
    pub(super) fn start(container: &Container, cgroups: &CgroupLayout, exec: &Exec) -> Result<Self, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, error_chain(err));
        let target = container.join_target(cgroups)?;
        if exec.args.first().is_none_or(String::is_empty) {
            return Err(Failure::new(FailureKind::Start, "no command was specified"));
        }
        let env = environment(target.program.env(), exec);
        let spawn = |stdio| {
            target.spawn(&exec.args, &env, &stdio).map_err(|err| Failure::new(FailureKind::Start, err))
        };
        let (shim_end, child_end) = UnixStream::pair().map_err(|err| failed(&err))?;
        let (child, stdin, outputs) = if exec.tty {
            terminal::preload_libraries();
            let size = Winsize { ws_row: exec.rows, ws_col: exec.columns, ws_xpixel: 0, ws_ypixel: 0 };
            let child = spawn(Stdio::Terminal { socket: child_end.as_fd(), size })?;
            let terminal = terminal::receive(&shim_end)?;
            let output = terminal.try_clone().map_err(|err| failed(&err))?;
            (child, terminal, [Some(output), None])
        } else {
            let pipe =
                || rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC).map_err(|err| failed(&err));
            let (stdin, to_stdin) = pipe()?;
            let (from_stdout, stdout) = pipe()?;
            let (from_stderr, stderr) = pipe()?;
            for shim_end in [&to_stdin, &from_stdout, &from_stderr] {
                rustix::io::ioctl_fionbio(shim_end, true).map_err(|err| failed(&err))?;
            }
            (spawn(Stdio::Pipes([stdin, stdout, stderr]))?, to_stdin, [Some(from_stdout), Some(from_stderr)])
        };
        Ok(Self {
            child: Some(child),
            container: None,
            tty: exec.tty,
            stdin: Some(stdin),
            to_stdin: Vec::new(),
            close_stdin: false,
            outputs,
        })
    }

    /// Attaches to the first process of a container that has been launched. The container supplies the output.
    pub(super) fn attach(container: &mut Container, exec: &Exec) -> Result<Self, Failure> {
        let stdin = container.attach()?;
        rustix::io::ioctl_fionbio(&stdin, true).map_err(|err| Failure::new(FailureKind::Start, err))?;

        let tty = container.spec.pseudo_terminal;
        if tty {
            resize(&stdin, exec.columns, exec.rows);
        }

        Ok(Self {
            child: None,
            container: Some(exec.name.clone()),
            tty,
            stdin: Some(stdin),
            to_stdin: Vec::new(),
            close_stdin: false,
            outputs: [None, None],
        })
    }

    /// Returns the command's PID until it is reaped.
    pub(super) fn pid(&self) -> Option<Pid> {
        self.child.as_ref().map(|child| child.pid)
    }

    /// Returns the pidfd to poll, unless the command has already exited.
    pub(super) fn exit_fd(&self) -> Option<BorrowedFd<'_>> {
        self.child.as_ref().map(Child::fd)
    }

    /// Returns the open outputs to poll.
    pub(super) fn output_fds(&self) -> impl Iterator<Item = (usize, BorrowedFd<'_>)> {
        self.outputs.iter().enumerate().filter_map(|(slot, fd)| Some((slot, fd.as_ref()?.as_fd())))
    }

    /// Returns the input to poll for writability, if any input is pending.
    pub(super) fn input_fd(&self) -> Option<BorrowedFd<'_>> {
        if self.to_stdin.is_empty() { None } else { self.stdin.as_ref().map(AsFd::as_fd) }
    }

    /// Handles a frame from the agent. `attached` is the container to which the session is attached, if any.
    pub(super) fn handle_frame(&mut self, kind: Kind, payload: &[u8], attached: Option<&Container>) {
        match kind {
            Kind::Stdin => {
                self.to_stdin.extend_from_slice(payload);
                self.write_input();
            }
            Kind::StdinEnd => {
                if self.tty {
                    // A terminal cannot be half-closed, so send Ctrl-D.
                    self.to_stdin.push(4);
                }
                self.close_stdin = true;
                self.write_input();
            }
            Kind::Resize => {
                if let (Some(terminal), true, Ok((columns, rows))) =
                    (&self.stdin, self.tty, serde_json::from_slice::<(u16, u16)>(payload))
                {
                    resize(terminal, columns, rows);
                }
            }
            Kind::Signal => {
                let signal = serde_json::from_slice(payload).ok().and_then(Signal::from_named_raw);
                let process = attached.map_or(self.child.as_ref(), |container| container.init.as_ref());
                if let Some((signal, process)) = signal.zip(process) {
                    let _ = rustix::process::kill_process(process.pid, signal);
                }
            }
            Kind::Message | Kind::Stdout | Kind::Stderr | Kind::Exited => {}
        }
    }

    /// Writes as much pending input as possible without blocking.
    pub(super) fn write_input(&mut self) {
        let Some(stdin) = &self.stdin else {
            self.to_stdin.clear();
            return;
        };
        while !self.to_stdin.is_empty() {
            match rustix::io::write(stdin, &self.to_stdin) {
                Ok(written) => drop(self.to_stdin.drain(..written)),
                Err(rustix::io::Errno::AGAIN) => return,
                Err(_) => {
                    // The command has closed its input.
                    self.to_stdin.clear();
                    self.stdin = None;
                    return;
                }
            }
        }
        if self.close_stdin && !self.tty {
            self.stdin = None;
        }
    }

    /// Appends a frame of available output to `out`. Returns `false` if there is nothing more to read now.
    pub(super) fn read_output(&mut self, slot: usize, out: &mut Vec<u8>) -> bool {
        let Some(fd) = &self.outputs[slot] else { return false };
        let mut buffer = [0; 32 << 10];
        match rustix::io::read(fd, &mut buffer) {
            Ok(read) if read > 0 => {
                let kind = if slot == 0 { Kind::Stdout } else { Kind::Stderr };
                protocol::encode(out, kind, &buffer[..read]);
                true
            }
            Err(rustix::io::Errno::AGAIN) => false,
            // End of file, which a terminal reports as an error.
            Ok(_) | Err(_) => {
                self.outputs[slot] = None;
                false
            }
        }
    }

    /// If the command has exited, appends its remaining output and exit code to `out` and returns `true`.
    pub(super) fn try_finish(&mut self, out: &mut Vec<u8>) -> bool {
        let Some(code) = self.child.as_ref().and_then(Child::try_reap) else { return false };
        self.child = None;
        for slot in 0..2 {
            while self.read_output(slot, out) {}
        }
        protocol::encode(out, Kind::Exited, code.to_string().as_bytes());
        true
    }

    /// Kills the command after its client has disconnected.
    pub(super) fn kill(&mut self) {
        if let Some(child) = self.child.take() {
            child.kill_and_reap();
        }
    }
}

/// The container's environment, overridden by the command's.
fn environment(inherited: &[String], exec: &Exec) -> Vec<String> {
    let names: Vec<&str> = exec.env.iter().filter_map(|variable| variable.split('=').next()).collect();
    let kept =
        inherited.iter().filter(|variable| !names.contains(&variable.split('=').next().unwrap_or_default()));
    let mut env: Vec<String> = kept.chain(&exec.env).cloned().collect();
    if exec.tty && !env.iter().any(|variable| variable.starts_with("TERM=")) {
        env.push("TERM=xterm".to_owned());
    }
    env
}

fn resize(terminal: &OwnedFd, columns: u16, rows: u16) {
    if columns > 0 && rows > 0 {
        let size = Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        let _ = rustix::termios::tcsetwinsize(terminal, size);
    }
}
