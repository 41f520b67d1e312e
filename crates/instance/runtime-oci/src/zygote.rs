//! The agent's end of the zygote, which forks its shims (`shim::zygote`). It is started when the first one is needed.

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
    /// Has a shim forked, and answers with what that said. `program` is that of shims.
    ///
    /// # Errors
    /// If no shim has said anything in time. The next one comes from another zygote then.
    pub(super) async fn fork(
        &self,
        program: Command,
        task: &TaskDir,
        timeout: Duration,
    ) -> io::Result<Vec<u8>> {
        let asked = tokio::time::timeout(timeout, self.ask(program, task)).await;
        let answer = asked.unwrap_or_else(|elapsed| Err(elapsed.into()));
        if answer.is_err() {
            self.requests.lock().await.take();
        }
        answer
    }

    async fn ask(&self, program: Command, task: &TaskDir) -> io::Result<Vec<u8>> {
        let (mut ours, theirs) = pair()?;
        // Whole before anybody can read it: a beginning of it would be another directory.
        ours.write_all(task.0.as_os_str().as_bytes()).await?;
        ours.shutdown().await?;
        {
            let mut known = self.requests.lock().await;
            let requests = match known.take() {
                Some(requests) => requests,
                None => start(program, task).await?,
            };
            requests.async_io(Interest::WRITABLE, || descriptor::send(&requests, &theirs)).await?;
            *known = Some(requests);
        }
        drop(theirs);
        let mut answer = Vec::new();
        match ours.read_to_end(&mut answer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(answer),
        }
    }
}

async fn start(mut program: Command, first: &TaskDir) -> io::Result<UnixStream> {
    let (ours, theirs) = pair()?;
    let tasks = first.0.parent().unwrap_or(&first.0);
    let status = program.arg(ZYGOTE).arg(tasks).stdin(theirs).stderr(Stdio::null()).status().await?;
    if status.success() { Ok(ours) } else { Err(io::Error::other(status.to_string())) }
}

/// The ends of a socket: ours, and one that blocks.
fn pair() -> io::Result<(UnixStream, OwnedFd)> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    Ok((UnixStream::from_std(ours)?, theirs.into()))
}
