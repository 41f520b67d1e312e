//! The agent's side of an exec session.

use std::io;

use barque_runtime::{ExecInput, ExecOutput, RuntimeError, RuntimeErrorKind};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;

use super::client::read_frame;
use super::protocol::{self, Call, Exec, Kind, Message, Request};

/// Maximum size of an input frame, which keeps a terminal responsive during large pastes.
const INPUT_BYTES_MAX: usize = 64 << 10;

/// Starts a command over a dedicated connection.
pub(super) async fn start(stream: &mut UnixStream, exec: Exec) -> Result<(), RuntimeError> {
    let unavailable = |err: io::Error| {
        RuntimeError::new(
            RuntimeErrorKind::Unavailable,
            format!("failed to communicate with the task's shim: {err}"),
        )
    };
    let mut frame = Vec::new();
    protocol::encode_message(&mut frame, &Call { id: 0, request: Request::Exec(Box::new(exec)) })
        .map_err(unavailable)?;
    stream.write_all(&frame).await.map_err(unavailable)?;
    loop {
        let eof = || unavailable(io::ErrorKind::UnexpectedEof.into());
        let (_, payload) = read_frame(stream).await.map_err(unavailable)?.ok_or_else(eof)?;
        match serde_json::from_slice(&payload) {
            Ok(Message::Reply { result, .. }) => return result.map(|_| ()).map_err(RuntimeError::from),
            // Container exits are broadcast to every connection, including this one before it became an exec
            // session.
            Ok(Message::Exited { .. }) => {}
            Err(err) => return Err(unavailable(err.into())),
        }
    }
}

/// Relays a command's streams until it exits or the session is dropped. Closing the connection then kills the
/// command.
pub(super) async fn relay(
    stream: UnixStream,
    input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) {
    let (reader, writer) = stream.into_split();
    tokio::select! {
        result = relay_output(reader, &output) => {
            if let Err(err) = result {
                tracing::debug!(error = %err, "exec connection failed");
            }
        }
        // This arm never completes; the output arm detects a broken connection.
        () = relay_input(writer, input) => {}
        () = output.closed() => {}
    }
}

async fn relay_output(mut reader: OwnedReadHalf, output: &mpsc::Sender<ExecOutput>) -> io::Result<()> {
    while let Some((kind, payload)) = read_frame(&mut reader).await? {
        let message = match kind {
            Kind::Stdout => ExecOutput::Stdout(payload),
            Kind::Stderr => ExecOutput::Stderr(payload),
            Kind::Exited => ExecOutput::Exited { exit_code: serde_json::from_slice(&payload)? },
            Kind::Message | Kind::Stdin | Kind::StdinEnd | Kind::Resize | Kind::Signal => continue,
        };
        let is_last = matches!(message, ExecOutput::Exited { .. });
        if output.send(message).await.is_err() || is_last {
            return Ok(());
        }
    }
    // The shim died, so the exit code is unknown.
    let _ = output.send(ExecOutput::Exited { exit_code: super::recovery::UNKNOWN_EXIT_CODE }).await;
    Ok(())
}

async fn relay_input(mut writer: OwnedWriteHalf, mut input: mpsc::Receiver<ExecInput>) {
    let mut stdin_closed = false;
    loop {
        let mut frame = Vec::new();
        let is_last = match input.recv().await {
            Some(ExecInput::Stdin(bytes)) => {
                for chunk in bytes.chunks(INPUT_BYTES_MAX) {
                    protocol::encode(&mut frame, Kind::Stdin, chunk);
                }
                false
            }
            Some(ExecInput::Resize { columns, rows }) => {
                protocol::encode(&mut frame, Kind::Resize, format!("[{columns},{rows}]").as_bytes());
                false
            }
            Some(ExecInput::Signal(signal)) => {
                protocol::encode(&mut frame, Kind::Signal, signal.to_string().as_bytes());
                false
            }
            end @ (Some(ExecInput::StdinEnd) | None) => {
                // Send this only once, because a terminal would treat each as a keystroke.
                if !std::mem::replace(&mut stdin_closed, true) {
                    protocol::encode(&mut frame, Kind::StdinEnd, &[]);
                }
                end.is_none()
            }
        };
        // The read side detects a broken connection.
        if writer.write_all(&frame).await.is_err() || is_last {
            // Keep the write half open, because the shim treats a closed connection as a dropped session.
            let _writer = writer;
            return std::future::pending().await;
        }
    }
}
