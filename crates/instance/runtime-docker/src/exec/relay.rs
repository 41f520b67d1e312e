//! Relays a process's streams between the Docker Engine and a session.

use std::pin::Pin;

use barque_runtime::{ExecInput, ExecOutput, ExecSession, ExecSpec};
use bollard::container::LogOutput;
use bollard::errors::Error;
use futures::{Stream, StreamExt};
use nix::sys::signal::Signal;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use crate::engine::Engine;

/// Capacity of the input and output channels.
const CHANNEL_CAPACITY: usize = 64;
/// The key Ctrl-D.
const END_OF_TRANSMISSION: u8 = 4;

type Output = Pin<Box<dyn Stream<Item = Result<LogOutput, Error>> + Send>>;
type Input = Pin<Box<dyn AsyncWrite + Send>>;

/// The operations on a process that do not go through its streams.
pub(super) trait Process: Send + Sync + 'static {
    fn resize(&self, columns: u16, rows: u16) -> impl Future<Output = ()> + Send;

    fn signal(&self, signal: i32) -> impl Future<Output = ()> + Send;

    /// Returns the exit code once the output has ended, or -1 if it is unknown.
    fn exit_code(&self) -> impl Future<Output = i32> + Send;
}

/// Relays until the process exits. The process is killed if the session is dropped or the runtime stops.
pub(super) fn spawn(
    engine: &Engine,
    process: impl Process,
    exec: &ExecSpec,
    output: Output,
    input: Input,
) -> ExecSession {
    let (input_sender, inputs) = mpsc::channel(CHANNEL_CAPACITY);
    let (outputs, output_receiver) = mpsc::channel(CHANNEL_CAPACITY);
    let cancel = engine.cancel.clone();
    let terminal_size = exec.tty.then_some((exec.columns, exec.rows));

    engine.tasks.spawn(async move {
        // The directions are independent, because a process may read only after its output has been read.
        let has_exited = tokio::select! {
            has_ended = relay_output(output, &outputs) => has_ended,
            () = relay_input(&process, terminal_size, inputs, input) => false,
            () = outputs.closed() => false,
            () = cancel.cancelled() => false,
        };
        if !has_exited {
            return process.signal(Signal::SIGKILL as i32).await;
        }

        let exit_code = process.exit_code().await;
        // The caller may have dropped the session; the process has exited either way.
        let _ignored = outputs.send(ExecOutput::Exited { exit_code }).await;
    });
    ExecSession { input: input_sender, output: output_receiver }
}

/// Returns `true` at the end of the output, and `false` if the session has been dropped.
async fn relay_output(mut output: Output, outputs: &mpsc::Sender<ExecOutput>) -> bool {
    while let Some(chunk) = output.next().await {
        let message = match chunk {
            Ok(LogOutput::StdErr { message }) => ExecOutput::Stderr(message.to_vec()),
            Ok(
                LogOutput::StdOut { message } | LogOutput::StdIn { message } | LogOutput::Console { message },
            ) => ExecOutput::Stdout(message.to_vec()),
            Err(error) => {
                tracing::warn!(%error, "failed to read exec output");
                break;
            }
        };

        if outputs.send(message).await.is_err() {
            return false;
        }
    }
    true
}

/// Never returns.
async fn relay_input(
    process: &impl Process,
    terminal_size: Option<(u16, u16)>,
    mut inputs: mpsc::Receiver<ExecInput>,
    input: Input,
) {
    if let Some((columns @ 1.., rows @ 1..)) = terminal_size {
        process.resize(columns, rows).await;
    }

    let has_terminal = terminal_size.is_some();
    let mut input = Some(input);
    while let Some(received) = inputs.recv().await {
        match received {
            ExecInput::Stdin(bytes) => write(&mut input, &bytes).await,
            ExecInput::StdinEnd => end(&mut input, has_terminal).await,
            ExecInput::Resize { columns, rows } => process.resize(columns, rows).await,
            ExecInput::Signal(signal) => process.signal(signal).await,
        }
    }

    end(&mut input, has_terminal).await;
    std::future::pending().await
}

async fn write(input: &mut Option<Input>, bytes: &[u8]) {
    let Some(open) = input.as_mut() else { return };

    if open.write_all(bytes).await.is_err() || open.flush().await.is_err() {
        *input = None;
    }
}

async fn end(input: &mut Option<Input>, has_terminal: bool) {
    // The Docker Engine ends the output of a terminal together with its input.
    if has_terminal {
        write(input, &[END_OF_TRANSMISSION]).await;
        *input = None;
    }

    if let Some(mut input) = input.take() {
        // Shutdown fails only if the stream is already closed.
        let _ignored = input.shutdown().await;
    }
}
