//! Runs commands inside Docker containers.
//!
//! The Docker API cannot signal or kill an exec process, so this module signals the process on the host after
//! verifying that it still belongs to the container.

mod first_process;
mod relay;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{ContainerId, ExecSession, ExecSpec, RuntimeError, RuntimeErrorKind};
use bollard::errors::Error;
use bollard::exec::{ResizeExecOptions, StartExecOptions, StartExecResults};
use bollard::models::ExecConfig;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::engine::Engine;
use super::failure::{failure, status, with_timeout};
use relay::Process;

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotStartContainer;
/// Maximum number of polls while waiting for the Docker Engine to report that a command has started or
/// exited.
const POLL_ATTEMPTS_MAX: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a command inside a container, or attaches to its first process if the command is empty.
pub(super) async fn exec(
    engine: &Arc<Engine>,
    id: &ContainerId,
    exec: ExecSpec,
) -> Result<ExecSession, RuntimeError> {
    if exec.command.is_empty() {
        return first_process::attach(engine, id, &exec).await;
    }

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
    let command = Command { engine: Arc::clone(engine), container_id, exec_id };
    Ok(relay::spawn(engine, command, &exec, output, input))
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
    async fn is_pending_or_running(&self) -> bool {
        let inspected = self.engine.client.inspect_exec(&self.exec_id).await;
        inspected.is_ok_and(|command| command.running == Some(true) || command.exit_code.is_none())
    }
}

impl Process for Command {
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
