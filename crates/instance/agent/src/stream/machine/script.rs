//! Runs the script of an SSM command and captures the start of its output.

use super::command;
use super::group::ProcessGroup;
use crate::clock::wall_ms;
use crate::stream::error::StreamError;
use crate::stream::frames::CallerSender;
use barque_proto::agent::v1::invocation_status::State;
use barque_proto::agent::v1::{InvocationScript, InvocationStatus, stream_frame::Frame};
use rustix::fs::{MemfdFlags, memfd_create};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Upper bound of the retained bytes of each output stream, whatever a master requests.
const RETAINED_BYTES_MAX: u32 = 128 * 1024;

/// Starts the script's interpreter.
///
/// The script may contain secrets, so it is neither written to a disk nor passed as an argument. It is a file
/// in memory that serves as stdin. Opening it by its path yields a new offset, so the interpreter reads it from
/// the start, while commands that read stdin are at its end.
pub(super) fn start(script: &InvocationScript) -> Result<ProcessGroup, StreamError> {
    let directory = Path::new("/").join(&script.working_directory);
    if !directory.is_dir() {
        return Err(StreamError::WorkingDirectory(directory));
    }
    let file = store(&script.text).map_err(StreamError::StoreScript)?;
    let argv = interpreter(&script.text).into_iter().chain(["/proc/self/fd/0"]).map(str::to_owned);
    ProcessGroup::start(&argv.collect::<Vec<_>>(), &directory, file.into())
}

fn store(text: &str) -> io::Result<File> {
    let mut file = File::from(memfd_create("script", MemfdFlags::CLOEXEC)?);
    file.write_all(text.as_bytes())?;
    Ok(file)
}

/// Returns the interpreter and its optional argument, as Linux reads them from a `#!` line.
fn interpreter(text: &str) -> Vec<&str> {
    let line = text.lines().next().and_then(|line| line.strip_prefix("#!")).map(str::trim);
    let line = line.filter(|line| !line.is_empty()).unwrap_or("/bin/sh");
    line.splitn(2, [' ', '\t']).map(str::trim).collect()
}

/// Waits until the script exits, reaches its time limit or is cancelled, and returns its final status.
pub(super) async fn wait(
    group: ProcessGroup,
    script: &InvocationScript,
    started_at_ms: u64,
    cancel: &CancellationToken,
) -> InvocationStatus {
    let (frames, mut received) = mpsc::channel(1);
    let execute = async move {
        let output = CallerSender(frames);
        tokio::select! {
            exit_code = command::run(group, &[], &output) => exit_code.map(|code| (State::Exited, code)),
            () = tokio::time::sleep(Duration::from_secs(script.time_limit_s.into())) => Ok((State::TimedOut, 0)),
            () = cancel.cancelled() => Ok((State::Cancelled, 0)),
        }
    };
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let capture = async {
        while let Some(Frame::Output(output)) = received.recv().await.and_then(|frame| frame.frame) {
            let (retained, limit) = if output.stderr {
                (&mut stderr, script.stderr_bytes_max)
            } else {
                (&mut stdout, script.stdout_bytes_max)
            };
            let room = limit.min(RETAINED_BYTES_MAX) as usize - retained.len();
            retained.extend_from_slice(&output.data[..room.min(output.data.len())]);
        }
    };
    match tokio::join!(execute, capture).0 {
        Ok((state, exit_code)) => {
            let state = state.into();
            let stdout = stdout.into();
            let stderr = stderr.into();
            InvocationStatus { state, exit_code, stdout, stderr, started_at_ms, ended_at_ms: wall_ms() }
        }
        Err(error) => failed(error.to_string()),
    }
}

/// Returns the status of a script that could not be started or whose result is unknown.
pub(super) fn failed(cause: String) -> InvocationStatus {
    InvocationStatus { state: State::Failed.into(), stderr: cause.into(), ..InvocationStatus::default() }
}
