//! Runs a command on the host and streams its output and exit code. The command is killed when the caller
//! disconnects or the time limit expires.

use super::access::OUTPUT_BYTES_MAX;
use super::group::ProcessGroup;
use crate::stream::error::StreamError;
use crate::stream::frames::{CallerSender, Outcome, wait_for_disconnect};
use barque_proto::agent::v1::{MachineCommand, Output, StreamFrame, stream_frame::Frame};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio_util::sync::CancellationToken;
use tonic::Streaming;

/// Time to keep reading output after a command exits, because a daemon that it started may hold its pipes
/// open. Later output is discarded.
const OUTPUT_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn serve(
    command: MachineCommand,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let time_limit = Duration::from_secs(command.time_limit_s.into());
    let group = ProcessGroup::start(&command.command, Path::new("/"), Stdio::piped())?;
    tokio::select! {
        outcome = run(group, &command.input, caller) => outcome,
        () = tokio::time::sleep(time_limit) => {
            Err(StreamError::CommandTimeout(command.time_limit_s))
        }
        () = wait_for_disconnect(input) => Err(StreamError::CallerDisconnected),
        () = caller.closed() => Err(StreamError::CallerDisconnected),
    }
}

/// Writes `input` to the command if its stdin is a pipe, forwards its output, and returns its exit code.
pub(super) async fn run(mut group: ProcessGroup, input: &[u8], caller: &CallerSender) -> Outcome {
    let pipes = (group.leader.stdin.take(), group.leader.stdout.take(), group.leader.stderr.take());
    let (stdin, Some(stdout), Some(stderr)) = pipes else {
        return Err(StreamError::MissingPipes);
    };
    let cancel = CancellationToken::new();
    let write_input = async {
        if let Some(mut stdin) = stdin {
            // A command is not required to read all of its input.
            let _ = cancel.run_until_cancelled(stdin.write_all(input)).await;
        }
        Ok::<(), StreamError>(())
    };
    let transfer = async {
        tokio::try_join!(
            write_input,
            forward_pipe(stdout, false, &cancel, caller),
            forward_pipe(stderr, true, &cancel, caller)
        )
    };
    let end = async {
        group.wait_for_leader().await;
        group.kill();
        tokio::time::sleep(OUTPUT_DRAIN_TIMEOUT).await;
        cancel.cancel();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        result = transfer => drop(result?),
        () = end => {}
    }
    group.wait_for_leader().await;
    group.finish().await
}

/// Forwards a pipe's output to the caller. A slow caller applies backpressure to the command.
async fn forward_pipe(
    mut pipe: impl AsyncRead + Unpin,
    stderr: bool,
    cancel: &CancellationToken,
    caller: &CallerSender,
) -> Result<(), StreamError> {
    let mut buffer = vec![0; OUTPUT_BYTES_MAX];
    loop {
        let read = tokio::select! {
            biased;
            read = pipe.read(&mut buffer) => read.unwrap_or_default(),
            () = cancel.cancelled() => 0,
        };
        if read == 0 {
            return Ok(());
        }
        caller.send(Frame::Output(Output { data: buffer[..read].to_vec().into(), stderr })).await?;
    }
}
