//! Runs a command in a container, forwarding input and signals to it and returning its output and exit code.

use super::container::RunningContainer;
use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use crate::engine::Shared;
use barque_proto::agent::v1::{ContainerExecRequest, Output, StreamFrame, stream_frame::Frame};
use barque_runtime::{ExecInput, ExecOutput, ExecSpec};
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Time to wait for a command's exit code after its container has exited.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn serve(
    shared: &Shared,
    request: ContainerExecRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let container = RunningContainer::find(shared, &request.task, &request.container)?;
    if request.command.is_empty() {
        return Err(StreamError::EmptyCommand);
    }
    let spec = ExecSpec {
        command: request.command,
        tty: request.tty,
        columns: terminal_dimension(request.columns),
        rows: terminal_dimension(request.rows),
        ..ExecSpec::default()
    };
    let session = shared.runtime.exec(&container.id(), spec).await?;
    // The command normally dies with its container and reports an exit code. End the session even if it does
    // not.
    let exit_timeout = async {
        container.wait_for_exit().await;
        tokio::time::sleep(EXIT_TIMEOUT).await;
    };
    // Forward both directions concurrently: a command may block input until its output is read.
    tokio::select! {
        outcome = forward_output(session.output, caller) => outcome,
        error = forward_input(input, session.input) => Err(error),
        () = exit_timeout => Err(container.exit_message()),
        () = caller.closed() => Err(StreamError::CallerDisconnected),
    }
}

async fn forward_output(mut from_command: mpsc::Receiver<ExecOutput>, caller: &CallerSender) -> Outcome {
    while let Some(output) = from_command.recv().await {
        match output {
            ExecOutput::Stdout(data) => send_output(caller, data, false).await?,
            ExecOutput::Stderr(data) => send_output(caller, data, true).await?,
            ExecOutput::Exited { exit_code } => return Ok(exit_code),
        }
    }
    Err(StreamError::NoExitCode)
}

/// Forwards input to the command. Returns only if the caller aborts the stream.
async fn forward_input(
    input: &mut Streaming<StreamFrame>,
    to_command: mpsc::Sender<ExecInput>,
) -> StreamError {
    loop {
        match input.message().await {
            Ok(Some(frame)) => forward_frame(frame, &to_command).await,
            // The caller closed its sending side, but may still be reading.
            Ok(None) => {
                drop(to_command);
                return std::future::pending().await;
            }
            Err(_) => return StreamError::CallerDisconnected,
        }
    }
}

async fn forward_frame(frame: StreamFrame, to_command: &mpsc::Sender<ExecInput>) {
    let input = match frame.frame {
        Some(Frame::Input(data)) => ExecInput::Stdin(data.to_vec()),
        Some(Frame::Resize(resize)) => ExecInput::Resize {
            columns: terminal_dimension(resize.columns),
            rows: terminal_dimension(resize.rows),
        },
        Some(Frame::Signal(signal)) => ExecInput::Signal(signal),
        Some(Frame::InputEnd(_)) => ExecInput::StdinEnd,
        Some(
            Frame::Open(_)
            | Frame::Output(_)
            | Frame::OutputEnd(_)
            | Frame::LogLine(_)
            | Frame::ImageLoaded(_)
            | Frame::Invocation(_)
            | Frame::Volume(_)
            | Frame::VolumeProgress(_)
            | Frame::File(_)
            | Frame::Connected(_)
            | Frame::End(_),
        )
        | None => return,
    };
    // Sending fails if the command has exited; its exit code is reported separately.
    let _ = to_command.send(input).await;
}

async fn send_output(caller: &CallerSender, data: Vec<u8>, stderr: bool) -> Result<(), StreamError> {
    Ok(caller.send(Frame::Output(Output { data: data.into(), stderr })).await?)
}

fn terminal_dimension(characters: u32) -> u16 {
    u16::try_from(characters).unwrap_or(u16::MAX)
}
