//! Runs commands inside Docker containers.
//!
//! The Docker API cannot signal or kill an exec process, so this module signals the process on the host after
//! verifying that it still belongs to the container.

use std::fmt::Display;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{
    ContainerId, ExecInput, ExecOutput, ExecSession, ExecSpec, RuntimeError, RuntimeErrorKind,
};
use bollard::container::LogOutput;
use bollard::errors::Error;
use bollard::exec::{ResizeExecOptions, StartExecOptions, StartExecResults};
use bollard::models::ExecConfig;
use futures::{Stream, StreamExt};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use super::engine::Engine;
use super::failure::{failure, status, with_timeout};

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotStartContainer;
/// Capacity of the input and output channels.
const CHANNEL_CAPACITY: usize = 64;
/// Maximum number of polls while waiting for the Docker Engine to report that a command has started or
/// exited.
const POLL_ATTEMPTS_MAX: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a command inside a container.
pub(super) async fn exec(
    engine: &Arc<Engine>,
    id: &ContainerId,
    exec: ExecSpec,
) -> Result<ExecSession, RuntimeError> {
    let container_id = engine.runtime_id(id).await?;
    let config = ExecConfig {
        attach_stdin: Some(true),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        tty: Some(exec.tty),
        env: Some(exec.environment.iter().map(|(name, value)| format!("{name}={value}")).collect()),
        cmd: Some(exec.command.clone()),
        // Docker Engines before API 1.42 ignore this field, so the terminal is also resized after the start.
        console_size: exec.tty.then(|| vec![exec.rows.into(), exec.columns.into()]),
        ..ExecConfig::default()
    };
    let timeouts = engine.config.timeouts;
    let created =
        with_timeout(timeouts.start, "running", engine.client.create_exec(&container_id, config)).await?;
    let exec_id = created.map_err(|error| exec_failure(id, &error))?.id;
    let options = StartExecOptions { detach: false, tty: exec.tty, output_capacity: None };
    let started =
        with_timeout(timeouts.start, "running", engine.client.start_exec(&exec_id, Some(options))).await?;
    let StartExecResults::Attached { output, input } = started.map_err(|error| exec_failure(id, &error))?
    else {
        return Err(RuntimeError::new(KIND, "the Docker Engine did not attach to the command"));
    };
    let (input_sender, inputs) = mpsc::channel(CHANNEL_CAPACITY);
    let (outputs, output_receiver) = mpsc::channel(CHANNEL_CAPACITY);
    let command = Command { engine: Arc::clone(engine), container_id, exec_id };
    engine.tasks.spawn(async move {
        if exec.tty && exec.columns > 0 && exec.rows > 0 {
            command.resize(exec.columns, exec.rows).await;
        }
        command.run(output, input, inputs, outputs).await;
    });
    Ok(ExecSession { input: input_sender, output: output_receiver })
}

fn exec_failure(id: &ContainerId, error: &Error) -> RuntimeError {
    match status(error) {
        Some(404) => super::engine::not_found(id),
        Some(409) => RuntimeError::new(KIND, format!("container {id} is not running")),
        _ => failure(KIND, error),
    }
}

struct Command {
    engine: Arc<Engine>,
    container_id: String,
    exec_id: String,
}

impl Command {
    /// Relays input and output until the command exits or its session is dropped.
    async fn run(
        self,
        mut output: Pin<Box<dyn Stream<Item = Result<LogOutput, Error>> + Send>>,
        input: Pin<Box<dyn AsyncWrite + Send>>,
        mut inputs: mpsc::Receiver<ExecInput>,
        outputs: mpsc::Sender<ExecOutput>,
    ) {
        let mut input = Some(input);
        let mut inputs_open = true;
        loop {
            tokio::select! {
                () = self.engine.cancel.cancelled() => return self.signal(Signal::SIGKILL as i32).await,
                () = outputs.closed() => return self.signal(Signal::SIGKILL as i32).await,
                received = inputs.recv(), if inputs_open => match received {
                    Some(received) => self.handle_input(received, &mut input).await,
                    None => {
                        inputs_open = false;
                        self.handle_input(ExecInput::StdinEnd, &mut input).await;
                    }
                },
                chunk = output.next() => match chunk {
                    Some(Ok(chunk)) => {
                        if outputs.send(to_exec_output(chunk)).await.is_err() {
                            return self.signal(Signal::SIGKILL as i32).await;
                        }
                    }
                    Some(Err(error)) => {
                        tracing::warn!(%error, "failed to read exec output");
                        break;
                    }
                    None => break,
                },
            }
        }
        let exit_code = self.exit_code().await;
        // The caller may have dropped the session; the command has exited either way.
        let _ignored = outputs.send(ExecOutput::Exited { exit_code }).await;
    }

    async fn handle_input(&self, received: ExecInput, input: &mut Option<Pin<Box<dyn AsyncWrite + Send>>>) {
        match received {
            ExecInput::Stdin(bytes) => {
                let Some(open) = input.as_mut() else { return };
                if open.write_all(&bytes).await.is_err() || open.flush().await.is_err() {
                    *input = None;
                }
            }
            ExecInput::StdinEnd => {
                if let Some(mut input) = input.take() {
                    // Shutdown fails only if the stream is already closed.
                    let _ignored = input.shutdown().await;
                }
            }
            ExecInput::Resize { columns, rows } => self.resize(columns, rows).await,
            ExecInput::Signal(signal) => self.signal(signal).await,
        }
    }

    /// Resizes the terminal. Retries because the Docker Engine rejects the call until the command is running.
    async fn resize(&self, columns: u16, rows: u16) {
        for _ in 0..POLL_ATTEMPTS_MAX {
            let options = ResizeExecOptions { height: rows, width: columns };
            let call = self.engine.client.resize_exec(&self.exec_id, options);
            let Ok(resized) = with_timeout(self.engine.config.timeouts.inspect, "resized", call).await else {
                return;
            };
            if resized.is_ok() || !self.is_pending_or_running().await {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn is_pending_or_running(&self) -> bool {
        let inspected = self.engine.client.inspect_exec(&self.exec_id).await;
        inspected.is_ok_and(|command| command.running == Some(true) || command.exit_code.is_none())
    }

    async fn exit_code(&self) -> i32 {
        for _ in 0..POLL_ATTEMPTS_MAX {
            match self.engine.client.inspect_exec(&self.exec_id).await {
                Ok(command) if command.running == Some(false) => {
                    return super::observe::exit_code(command.exit_code);
                }
                Ok(_) => tokio::time::sleep(POLL_INTERVAL).await,
                Err(error) => {
                    tracing::warn!(%error, "failed to fetch the exec exit code");
                    return -1;
                }
            }
        }
        -1
    }

    async fn signal(&self, signal: i32) {
        let Ok(signal) = Signal::try_from(signal) else { return };
        for _ in 0..POLL_ATTEMPTS_MAX {
            let Ok(command) = self.engine.client.inspect_exec(&self.exec_id).await else { return };
            let pid = command.pid.and_then(|pid| i32::try_from(pid).ok()).unwrap_or(0);
            if command.running != Some(true) && pid != 0 {
                return;
            }
            if pid > 0 {
                if belongs_to(pid, &self.container_id).await {
                    // The process may have exited since the check.
                    let _ignored = kill(Pid::from_raw(pid), signal);
                } else {
                    tracing::warn!(
                        pid,
                        "failed to signal the exec process: it is not visible from this host"
                    );
                }
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns whether a host process belongs to the container. The Docker Engine may run on another host, or the
/// PID may have been reused.
pub(super) async fn belongs_to(pid: impl Display, container_id: &str) -> bool {
    tokio::fs::read_to_string(format!("/proc/{pid}/cgroup"))
        .await
        .is_ok_and(|groups| groups.contains(container_id))
}

fn to_exec_output(output: LogOutput) -> ExecOutput {
    match output {
        LogOutput::StdErr { message } => ExecOutput::Stderr(message.to_vec()),
        LogOutput::StdOut { message } | LogOutput::StdIn { message } | LogOutput::Console { message } => {
            ExecOutput::Stdout(message.to_vec())
        }
    }
}
