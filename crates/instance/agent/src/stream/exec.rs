//! Runs a command in a container, or attaches to its first process. Forwards input and signals to the process, and
//! returns its output and exit code.

use super::container::{RunningContainer, find_container};
use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use crate::engine::{Shared, container_id};
use barque_model::{TaskId, container_labels};
use barque_proto::agent::v1::{ContainerExecRequest, Output, StreamFrame, stream_frame::Frame};
use barque_runtime::{ExecInput, ExecOutput, ExecSession, ExecSpec};
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Time to wait for a command's exit code after its container has exited.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to wait for the assignment of a task, which may arrive after its client.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn serve(
    shared: &Shared,
    request: ContainerExecRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let spec = ExecSpec {
        command: request.command,
        tty: request.tty,
        columns: terminal_dimension(request.columns),
        rows: terminal_dimension(request.rows),
        ..ExecSpec::default()
    };

    if spec.command.is_empty() {
        let session = tokio::select! {
            session = attach(shared, &request.task, &request.container, spec) => session?,
            () = caller.closed() => return Err(StreamError::CallerDisconnected),
        };

        // An empty output notifies the client that the container has started.
        send_output(caller, Vec::new(), false).await?;
        return relay(session, input, caller).await;
    }

    let container = RunningContainer::find(shared, &request.task, &request.container)?;
    let session = shared.runtime.exec(&container.id(), spec).await?;
    // The command normally dies with its container and reports an exit code. End the session even if it does
    // not.
    let exit_timeout = async {
        container.wait_for_exit().await;
        tokio::time::sleep(EXIT_TIMEOUT).await;
    };
    tokio::select! {
        outcome = relay(session, input, caller) => outcome,
        () = exit_timeout => Err(container.exit_message()),
    }
}

/// Returns the session of a container's first process, once the container has started.
async fn attach(
    shared: &Shared,
    task: &str,
    container: &str,
    terminal: ExecSpec,
) -> Result<ExecSession, StreamError> {
    let task: TaskId = task.parse().map_err(|_| StreamError::InvalidTaskId(task.to_owned()))?;
    let mut changes = shared.views.subscribe();
    let assigned = async { while shared.views.get(task).is_none() && changes.changed().await.is_ok() {} };
    let _ = tokio::time::timeout(ASSIGNMENT_TIMEOUT, assigned).await;

    let view = shared.views.get(task).ok_or(StreamError::TaskNotFound(task))?;
    let name = &find_container(&view.containers, container)?.name;
    let not_awaiting = || StreamError::NotAwaitingClient(name.clone());
    if !view.state.definition.spec.container(name).is_some_and(container_labels::awaits_client) {
        return Err(not_awaiting());
    }

    let session = shared.clients.register(container_id(task, name), terminal).ok_or_else(not_awaiting)?;
    let is_pending = || !shared.views.never_runs(task, name) && shared.views.runtime_id(task, name).is_none();
    let settled = async { while is_pending() && changes.changed().await.is_ok() {} };

    // The session is handed over before the start is recorded.
    tokio::select! {
        biased;
        session = session => session.map_err(|_| StreamError::ContainerNotRunning(name.clone())),
        () = settled => Err(not_awaiting()),
    }
}

async fn relay(session: ExecSession, input: &mut Streaming<StreamFrame>, caller: &CallerSender) -> Outcome {
    // Forward both directions concurrently: a command may block input until its output is read.
    tokio::select! {
        outcome = forward_output(session.output, caller) => outcome,
        error = forward_input(input, session.input) => Err(error),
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
