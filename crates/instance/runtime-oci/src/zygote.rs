//! The agent's client for the zygote, which forks its shims (`shim::zygote`). The zygote is started on first
//! use.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::UnixStream;
use tokio::process::Command;
use tokio::sync::Mutex;

use super::descriptor;
use super::layout::TaskDir;
use super::shim::ZYGOTE;

#[derive(Debug, Default)]
pub(super) struct Zygote {
    requests: Mutex<Option<UnixStream>>,
}

impl Zygote {
    /// Forks a shim and returns its startup response. `command` is the shim command.
    ///
    /// # Errors
    ///
    /// Fails if no response arrives within `timeout`. The next call then starts a new zygote.
    pub(super) async fn fork(
        &self,
        command: Command,
        task: &TaskDir,
        timeout: Duration,
    ) -> io::Result<Vec<u8>> {
        let result = tokio::time::timeout(timeout, self.request_shim(command, task)).await;
        let response = result.unwrap_or_else(|elapsed| Err(elapsed.into()));
        if response.is_err() {
            self.requests.lock().await.take();
        }
        response
    }

    async fn request_shim(&self, command: Command, task: &TaskDir) -> io::Result<Vec<u8>> {
        let (mut agent_end, child_end) = pair()?;
        // Write the whole path before a shim can read it, because a prefix would name another directory.
        agent_end.write_all(task.0.as_os_str().as_bytes()).await?;
        agent_end.shutdown().await?;
        {
            let mut cached = self.requests.lock().await;
            let requests = match cached.take() {
                Some(requests) => requests,
                None => start(command, task).await?,
            };
            requests.async_io(Interest::WRITABLE, || descriptor::send(&requests, &child_end)).await?;
            *cached = Some(requests);
        }
        drop(child_end);
        let mut response = Vec::new();
        match agent_end.read_to_end(&mut response).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(response),
        }
    }
}

async fn start(mut command: Command, first: &TaskDir) -> io::Result<UnixStream> {
    let (agent_end, child_end) = pair()?;
    let tasks = first.0.parent().unwrap_or(&first.0);
    let status = command.arg(ZYGOTE).arg(tasks).stdin(child_end).stderr(Stdio::null()).status().await?;
    if status.success() { Ok(agent_end) } else { Err(io::Error::other(status.to_string())) }
}

/// Creates a socket pair: a non-blocking end for the agent and a blocking one for the child.
fn pair() -> io::Result<(UnixStream, OwnedFd)> {
    let (agent_end, child_end) = std::os::unix::net::UnixStream::pair()?;
    agent_end.set_nonblocking(true)?;
    Ok((UnixStream::from_std(agent_end)?, child_end.into()))
}
