//! The agent's end of a command inside a container.

use std::io;

use barque_runtime::{ExecInput, ExecOutput, RuntimeError, RuntimeErrorKind};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;

use super::client::read_frame;
use super::protocol::{self, Call, Exec, Kind, Message, Request};

/// Input frames are cut to this, so that a terminal stays responsive while much is pasted.
const INPUT_BYTES_MAX: usize = 64 << 10;

/// Asks for a command over a connection of its own.
pub(super) async fn begin(stream: &mut UnixStream, exec: Exec) -> Result<(), RuntimeError> {
    let gone =
        |err: io::Error| RuntimeError::new(RuntimeErrorKind::Unavailable, format!("the task's shim: {err}"));
    let mut frame = Vec::new();
    protocol::encode_message(&mut frame, &Call { id: 0, request: Request::Exec(Box::new(exec)) })
        .map_err(gone)?;
    stream.write_all(&frame).await.map_err(gone)?;
    loop {
        let ended = || gone(io::ErrorKind::UnexpectedEof.into());
        let (_, payload) = read_frame(stream).await.map_err(gone)?.ok_or_else(ended)?;
        match serde_json::from_slice(&payload) {
            Ok(Message::Reply { result, .. }) => return result.map(|_| ()).map_err(RuntimeError::from),
            // The end of some container, said to every connection before this one became a command's.
            Ok(Message::Exited { .. }) => {}
            Err(err) => return Err(gone(err.into())),
        }
    }
}

/// Carries a command's streams until it has ended or nobody listens. Dropping the connection then kills it.
pub(super) async fn carry(
    stream: UnixStream,
    input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) {
    let (reader, writer) = stream.into_split();
    tokio::select! {
        result = carry_output(reader, &output) => {
            if let Err(err) = result {
                tracing::debug!(error = %err, "a command's connection broke");
            }
        }
        // Comes back only if the connection broke, and then the other arm says so, too.
        () = carry_input(writer, input) => {}
        () = output.closed() => {}
    }
}

async fn carry_output(mut reader: OwnedReadHalf, output: &mpsc::Sender<ExecOutput>) -> io::Result<()> {
    while let Some((kind, payload)) = read_frame(&mut reader).await? {
        let message = match kind {
            Kind::Stdout => ExecOutput::Stdout(payload),
            Kind::Stderr => ExecOutput::Stderr(payload),
            Kind::Exited => ExecOutput::Exited { exit_code: serde_json::from_slice(&payload)? },
            Kind::Message | Kind::Stdin | Kind::StdinEnd | Kind::Resize | Kind::Signal => continue,
        };
        let last = matches!(message, ExecOutput::Exited { .. });
        if output.send(message).await.is_err() || last {
            return Ok(());
        }
    }
    // The shim died under it: nobody knows how the command ended.
    let _ = output.send(ExecOutput::Exited { exit_code: super::recovery::UNKNOWN_EXIT_CODE }).await;
    Ok(())
}

async fn carry_input(mut writer: OwnedWriteHalf, mut input: mpsc::Receiver<ExecInput>) {
    let mut has_ended = false;
    loop {
        let mut frame = Vec::new();
        let last = match input.recv().await {
            Some(ExecInput::Stdin(bytes)) => {
                for piece in bytes.chunks(INPUT_BYTES_MAX) {
                    protocol::encode(&mut frame, Kind::Stdin, piece);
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
                // In a terminal each would be a key.
                if !std::mem::replace(&mut has_ended, true) {
                    protocol::encode(&mut frame, Kind::StdinEnd, &[]);
                }
                end.is_none()
            }
        };
        // A broken connection is noticed by whoever reads.
        if writer.write_all(&frame).await.is_err() || last {
            // Keeps the writing half: closing it would look as if nobody listened any more.
            let _writer = writer;
            return std::future::pending().await;
        }
    }
}
