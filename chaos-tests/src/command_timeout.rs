//! Timeouts for external commands. A hung command is killed, so that the test fails instead of blocking
//! forever.

use crate::processes::{self, Process};
use nix::sys::signal::Signal;
use std::io;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

/// Default timeout. The slowest command is the Python script that exercises all AWS operations.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(300);

/// Runs commands with a timeout, five minutes by default.
pub trait CommandTimeout {
    /// Like [`Command::output`], with the default timeout and no input.
    ///
    /// # Errors
    ///
    /// Returns an error if the command cannot be started.
    fn output_with_timeout(&mut self) -> io::Result<Output> {
        self.output_within(DEFAULT_TIMEOUT)
    }

    /// Like [`Command::output`], but kills the command after `timeout`.
    ///
    /// # Errors
    ///
    /// Returns an error if the command cannot be started.
    fn output_within(&mut self, timeout: Duration) -> io::Result<Output>;

    /// Like [`Command::status`], but kills the command after `timeout`. The command prints to the output of the test.
    ///
    /// # Errors
    ///
    /// Returns an error if the command cannot be started.
    fn status_within(&mut self, timeout: Duration) -> io::Result<ExitStatus>;

    /// Like [`Command::spawn`], but kills the child after the default timeout.
    ///
    /// # Errors
    ///
    /// Returns an error if the command cannot be started.
    fn spawn_with_timeout(&mut self) -> io::Result<Child>;
}

impl CommandTimeout for Command {
    fn output_within(&mut self, timeout: Duration) -> io::Result<Output> {
        let child = self.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let _watchdog = Watchdog::arm(&child, timeout);
        child.wait_with_output()
    }

    fn status_within(&mut self, timeout: Duration) -> io::Result<ExitStatus> {
        let mut child = self.stdin(Stdio::null()).spawn()?;
        let _watchdog = Watchdog::arm(&child, timeout);
        child.wait()
    }

    fn spawn_with_timeout(&mut self) -> io::Result<Child> {
        let child = self.spawn()?;
        // Leaks the watchdog so that it stays armed. Few commands are spawned, so a thread for each is
        // acceptable.
        std::mem::forget(Watchdog::arm(&child, DEFAULT_TIMEOUT));
        Ok(child)
    }
}

/// Kills a process after a timeout. Dropping the watchdog disarms it.
pub(crate) struct Watchdog(
    #[expect(dead_code, reason = "dropping the sender disarms the watchdog")] Sender<()>,
);

impl Watchdog {
    pub(crate) fn arm(child: &Child, timeout: Duration) -> Self {
        let (sender, receiver) = mpsc::channel();
        let process = Process::find(child.id().cast_signed());
        std::thread::spawn(move || {
            let timed_out = receiver.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout);
            if let Some(process) = process.filter(|process| timed_out && process.is_running()) {
                let command = processes::command_line(process.pid).join(" ");
                crate::report::print(&format!("killed after a timeout of {timeout:?}: {command}"));
                process.signal(Signal::SIGKILL);
            }
        });
        Self(sender)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::ExitStatusExt;

    #[test]
    fn kills_process_after_timeout() {
        let mut child = Command::new("sleep").arg("1000").spawn().unwrap();
        let _watchdog = Watchdog::arm(&child, Duration::from_millis(50));
        assert_eq!(child.wait().unwrap().signal(), Some(Signal::SIGKILL as i32));
    }
}
