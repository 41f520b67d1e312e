//! Runs a command and its descendants in a process group.

use crate::stream::error::StreamError;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use tokio::process::{Child, Command};

/// Environment variables that a command inherits from the agent. Others may contain secrets.
const INHERITED_VARIABLES: [&str; 4] = ["HOME", "LANG", "PATH", "TZ"];
/// Search path used if the agent has no `DEFAULT_PATH`.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A process group that is killed on drop. Processes that leave the group, such as daemons, keep running.
pub(super) struct ProcessGroup {
    pub(super) leader: Child,
    id: Pid,
    is_reaped: bool,
}

impl ProcessGroup {
    /// Spawns a command with piped stdout and stderr.
    pub(super) fn start(argv: &[String], directory: &Path, stdin: Stdio) -> Result<Self, StreamError> {
        let [program, arguments @ ..] = argv else { return Err(StreamError::EmptyCommand) };
        let failed = |source| StreamError::Run { executable: program.clone(), source };
        let mut command = Command::new(program);
        command.args(arguments).env_clear().env("PATH", DEFAULT_PATH).envs(environment());
        command.current_dir(directory).stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
        let leader = command.process_group(0).kill_on_drop(true).spawn().map_err(failed)?;
        let id = leader.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let id = id.ok_or_else(|| failed(std::io::Error::other("the process has no PID")))?;
        // The agent may be protected from the OOM killer; an operator's command must not inherit that.
        let _ = std::fs::write(format!("/proc/{}/oom_score_adj", id.as_raw_pid()), "0");
        Ok(Self { leader, id, is_reaped: false })
    }

    /// Waits for the group leader to exit without reaping it, so that the group ID cannot be reused before
    /// the remaining processes are killed.
    pub(super) async fn wait_for_leader(&self) {
        let leader = WaitId::Pid(self.id);
        let wait =
            move || retry_on_intr(|| waitid(leader.clone(), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT));
        // If this fails, `finish` still collects the leader's exit code.
        let _ = tokio::task::spawn_blocking(wait).await;
    }

    /// Kills the remaining processes and returns the leader's exit code.
    pub(super) async fn finish(mut self) -> Result<i32, StreamError> {
        self.kill();
        let status = self.leader.wait().await.map_err(StreamError::Wait)?;
        self.is_reaped = true;
        Ok(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default()))
    }

    pub(super) fn kill(&self) {
        // All processes may have exited already.
        let _ = kill_process_group(self.id, Signal::KILL);
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if !self.is_reaped {
            self.kill();
        }
    }
}

fn environment() -> impl Iterator<Item = (&'static str, OsString)> {
    INHERITED_VARIABLES.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)))
}
