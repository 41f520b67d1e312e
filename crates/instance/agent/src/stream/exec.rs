//! A command in a container: input and signals one way, output and the exit code the other.

use super::container::Running;
use super::error::StreamError;
use super::frames::{Outcome, ToCaller};
use crate::engine::Shared;
use barque_proto::agent::v1::{ExecWanted, Output, StreamFrame, stream_frame::Frame};
use barque_runtime::{ExecInput, ExecOutput, ExecSpec};
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;

/// How long the exit code of a command may take after its container has ended.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn serve(
    shared: &Shared,
    wanted: ExecWanted,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let container = Running::find(shared, &wanted.task, &wanted.container)?;
    if wanted.command.is_empty() {
        return Err(StreamError::EmptyCommand);
    }
    let spec = ExecSpec {
        command: wanted.command,
        tty: wanted.tty,
        columns: size(wanted.columns),
        rows: size(wanted.rows),
        ..ExecSpec::default()
    };
    let session = shared.runtime.exec(&container.id(), spec).await?;
    // It dies with its container, and its exit code says so. Should it not, its session ends all the same.
    let outlived = async {
        container.until_ended().await;
        tokio::time::sleep(EXIT_TIMEOUT).await;
    };
    // Both directions at once: a command may refuse input until its output is read.
    tokio::select! {
        outcome = outputs(session.output, caller) => outcome,
        broken = inputs(input, session.input) => Err(broken),
        () = outlived => Err(container.has_ended()),
        () = caller.gone() => Err(StreamError::CallerDisconnected),
    }
}

async fn outputs(mut from_command: mpsc::Receiver<ExecOutput>, caller: &ToCaller) -> Outcome {
    while let Some(output) = from_command.recv().await {
        match output {
            ExecOutput::Stdout(data) => say(caller, data, false).await?,
            ExecOutput::Stderr(data) => say(caller, data, true).await?,
            ExecOutput::Exited { exit_code } => return Ok(exit_code),
        }
    }
    Err(StreamError::NoExitCode)
}

/// Passes input on until the caller breaks off: that is the only end it has.
async fn inputs(input: &mut Streaming<StreamFrame>, to_command: mpsc::Sender<ExecInput>) -> StreamError {
    loop {
        match input.message().await {
            Ok(Some(frame)) => pass(frame, &to_command).await,
            // The caller has no more to say, but may still listen.
            Ok(None) => {
                drop(to_command);
                return std::future::pending().await;
            }
            Err(_) => return StreamError::CallerDisconnected,
        }
    }
}

async fn pass(frame: StreamFrame, to_command: &mpsc::Sender<ExecInput>) {
    let input = match frame.frame {
        Some(Frame::Input(data)) => ExecInput::Stdin(data.to_vec()),
        Some(Frame::Resize(resize)) => {
            ExecInput::Resize { columns: size(resize.columns), rows: size(resize.rows) }
        }
        Some(Frame::Signal(signal)) => ExecInput::Signal(signal),
        Some(Frame::InputEnd(_)) => ExecInput::StdinEnd,
        Some(
            Frame::Open(_)
            | Frame::Output(_)
            | Frame::OutputEnd(_)
            | Frame::LogLine(_)
            | Frame::ImageLoaded(_)
            | Frame::File(_)
            | Frame::Connected(_)
            | Frame::End(_),
        )
        | None => return,
    };
    // A command that has ended takes no input; its exit code is on its way.
    let _ = to_command.send(input).await;
}

async fn say(caller: &ToCaller, data: Vec<u8>, stderr: bool) -> Result<(), StreamError> {
    Ok(caller.send(Frame::Output(Output { data: data.into(), stderr })).await?)
}

fn size(characters: u32) -> u16 {
    u16::try_from(characters).unwrap_or(u16::MAX)
}
