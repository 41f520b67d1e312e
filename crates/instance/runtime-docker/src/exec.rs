//! Commands inside containers.
//!
//! The Engine has no call that signals or ends such a command, so this module signals its process on the host,
//! after making sure that the process still belongs to the container.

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
use super::failure::{failure, status, within};

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotStartContainer;
/// Inputs and outputs that may wait for the other side.
const WAITING_MAX: usize = 64;
/// How often the Engine is asked again for what it will know soon: that a command runs, that it has ended.
const ASKS_MAX: u32 = 100;
const ASK_EVERY: Duration = Duration::from_millis(20);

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
        // Engines before API 1.42 do not know this word: they are told afterwards.
        console_size: exec.tty.then(|| vec![exec.rows.into(), exec.columns.into()]),
        ..ExecConfig::default()
    };
    let deadlines = engine.config.deadlines;
    let created =
        within(deadlines.start, "running", engine.client.create_exec(&container_id, config)).await?;
    let exec_id = created.map_err(|error| exec_failure(id, &error))?.id;
    let options = StartExecOptions { detach: false, tty: exec.tty, output_capacity: None };
    let started =
        within(deadlines.start, "running", engine.client.start_exec(&exec_id, Some(options))).await?;
    let StartExecResults::Attached { output, input } = started.map_err(|error| exec_failure(id, &error))?
    else {
        return Err(RuntimeError::new(KIND, "the Engine did not attach the command"));
    };
    let (input_sender, inputs) = mpsc::channel(WAITING_MAX);
    let (outputs, output_receiver) = mpsc::channel(WAITING_MAX);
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
        Some(409) => RuntimeError::new(KIND, format!("container {id} does not run")),
        _ => failure(KIND, error),
    }
}

struct Command {
    engine: Arc<Engine>,
    container_id: String,
    exec_id: String,
}

impl Command {
    /// Carries bytes both ways until the command has ended or its session is gone.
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
                    Some(received) => self.take(received, &mut input).await,
                    None => {
                        inputs_open = false;
                        self.take(ExecInput::StdinEnd, &mut input).await;
                    }
                },
                chunk = output.next() => match chunk {
                    Some(Ok(chunk)) => {
                        if outputs.send(told(chunk)).await.is_err() {
                            return self.signal(Signal::SIGKILL as i32).await;
                        }
                    }
                    Some(Err(error)) => {
                        tracing::warn!(%error, "a command's output broke off");
                        break;
                    }
                    None => break,
                },
            }
        }
        let exit_code = self.exit_code().await;
        // Whoever asked may have gone; the command has ended either way.
        let _gone = outputs.send(ExecOutput::Exited { exit_code }).await;
    }

    async fn take(&self, received: ExecInput, input: &mut Option<Pin<Box<dyn AsyncWrite + Send>>>) {
        match received {
            ExecInput::Stdin(bytes) => {
                let Some(open) = input.as_mut() else { return };
                if open.write_all(&bytes).await.is_err() || open.flush().await.is_err() {
                    *input = None;
                }
            }
            ExecInput::StdinEnd => {
                if let Some(mut input) = input.take() {
                    // An end that has gone already needs no closing.
                    let _gone = input.shutdown().await;
                }
            }
            ExecInput::Resize { columns, rows } => self.resize(columns, rows).await,
            ExecInput::Signal(signal) => self.signal(signal).await,
        }
    }

    /// Sets the size of the terminal. The Engine refuses until the command really runs, so it is asked again.
    async fn resize(&self, columns: u16, rows: u16) {
        for _ in 0..ASKS_MAX {
            let options = ResizeExecOptions { height: rows, width: columns };
            let call = self.engine.client.resize_exec(&self.exec_id, options);
            let Ok(resized) = within(self.engine.config.deadlines.inspect, "resized", call).await else {
                return;
            };
            if resized.is_ok() || !self.may_start_yet().await {
                return;
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
    }

    async fn may_start_yet(&self) -> bool {
        let asked = self.engine.client.inspect_exec(&self.exec_id).await;
        asked.is_ok_and(|command| command.running == Some(true) || command.exit_code.is_none())
    }

    async fn exit_code(&self) -> i32 {
        for _ in 0..ASKS_MAX {
            match self.engine.client.inspect_exec(&self.exec_id).await {
                Ok(command) if command.running == Some(false) => {
                    return super::observe::exit_code(command.exit_code);
                }
                Ok(_) => tokio::time::sleep(ASK_EVERY).await,
                Err(error) => {
                    tracing::warn!(%error, "the exit code of a command is lost");
                    return -1;
                }
            }
        }
        -1
    }

    async fn signal(&self, signal: i32) {
        let Ok(signal) = Signal::try_from(signal) else { return };
        for _ in 0..ASKS_MAX {
            let Ok(command) = self.engine.client.inspect_exec(&self.exec_id).await else { return };
            let pid = command.pid.and_then(|pid| i32::try_from(pid).ok()).unwrap_or(0);
            if command.running != Some(true) && pid != 0 {
                return;
            }
            if pid > 0 {
                if belongs_to(pid, &self.container_id).await {
                    // It may have ended since the check; then there is nobody left to signal.
                    let _gone = kill(Pid::from_raw(pid), signal);
                } else {
                    tracing::warn!(pid, "a command cannot be signalled: its process is not seen from here");
                }
                return;
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
    }
}

/// Whether a process of this host runs in the container: the Engine may be on another machine, or the number may
/// have been given to somebody else.
pub(super) async fn belongs_to(pid: impl Display, container_id: &str) -> bool {
    tokio::fs::read_to_string(format!("/proc/{pid}/cgroup"))
        .await
        .is_ok_and(|groups| groups.contains(container_id))
}

fn told(output: LogOutput) -> ExecOutput {
    match output {
        LogOutput::StdErr { message } => ExecOutput::Stderr(message.to_vec()),
        LogOutput::StdOut { message } | LogOutput::StdIn { message } | LogOutput::Console { message } => {
            ExecOutput::Stdout(message.to_vec())
        }
    }
}
