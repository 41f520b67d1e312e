//! A command with everything that it starts.

use crate::stream::error::StreamError;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use tokio::process::{Child, Command};

/// Variables of the agent that a command may see. Others may be secrets.
const ENVIRONMENT: [&str; 4] = ["HOME", "LANG", "PATH", "TZ"];
/// Where programs are, should the agent not know.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A process group that ends with this value. What leaves the group, as daemons do, lives on.
pub(super) struct Group {
    pub(super) leader: Child,
    id: Pid,
    is_over: bool,
}

impl Group {
    /// Starts a command with pipes to all its ends.
    pub(super) fn start(words: &[String]) -> Result<Self, StreamError> {
        let [program, arguments @ ..] = words else { return Err(StreamError::EmptyCommand) };
        let failed = |source| StreamError::Run { executable: program.clone(), source };
        let mut command = Command::new(program);
        command.args(arguments).env_clear().env("PATH", PATH).envs(environment()).current_dir("/");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let leader = command.process_group(0).kill_on_drop(true).spawn().map_err(failed)?;
        let id = leader.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let id = id.ok_or_else(|| failed(std::io::Error::other("the process has no PID")))?;
        // The agent may be the last to go when memory runs out; what a person types is not.
        let _ = std::fs::write(format!("/proc/{}/oom_score_adj", id.as_raw_pid()), "0");
        Ok(Self { leader, id, is_over: false })
    }

    /// Waits until the leader has ended. It stays a zombie, so that nobody else can get the group's id before the rest is killed.
    pub(super) async fn leader_ended(&self) {
        let leader = WaitId::Pid(self.id);
        let wait =
            move || retry_on_intr(|| waitid(leader.clone(), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT));
        // Should that fail, the leader is asked for its code all the same.
        let _ = tokio::task::spawn_blocking(wait).await;
    }

    /// Kills all that is left, and gives the leader's code.
    pub(super) async fn finish(mut self) -> Result<i32, StreamError> {
        self.kill();
        let status = self.leader.wait().await.map_err(StreamError::Wait)?;
        self.is_over = true;
        Ok(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default()))
    }

    pub(super) fn kill(&self) {
        // All of it may have ended.
        let _ = kill_process_group(self.id, Signal::KILL);
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if !self.is_over {
            self.kill();
        }
    }
}

fn environment() -> impl Iterator<Item = (&'static str, OsString)> {
    ENVIRONMENT.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)))
}
