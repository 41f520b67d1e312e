//! Attaches a session to the first process of a container.

use std::sync::Arc;

use barque_runtime::{ContainerId, ContainerState, ExecSession, ExecSpec, RuntimeError};
use bollard::errors::Error;
use bollard::query_parameters::{AttachContainerOptions, KillContainerOptions, ResizeContainerTTYOptions};
use futures::StreamExt;

use super::relay::{self, Process};
use super::{KIND, POLL_ATTEMPTS_MAX, POLL_INTERVAL, exec_failure};
use crate::engine::Engine;
use crate::failure::with_timeout;
use crate::observe;

/// The Docker Engine has no way to turn the detach sequence off, and its default would withhold Ctrl-P.
const DETACH_KEYS: &str = "ctrl-^,ctrl-@,ctrl-^,ctrl-@";

pub(super) async fn attach(
    engine: &Arc<Engine>,
    id: &ContainerId,
    exec: &ExecSpec,
) -> Result<ExecSession, RuntimeError> {
    let container = engine.inspect(id).await?;
    let config = container.config.clone().unwrap_or_default();
    if config.open_stdin != Some(true) || observe::state(&container) != ContainerState::Created {
        return Err(RuntimeError::new(KIND, "the container is not interactive, or has already started"));
    }

    let container_id = engine.runtime_id(id).await?;
    let options = AttachContainerOptions {
        detach_keys: Some(DETACH_KEYS.to_owned()),
        logs: false,
        stream: true,
        stdin: true,
        stdout: true,
        stderr: true,
    };
    let call = engine.client.attach_container(&container_id, Some(options));
    let attached = with_timeout(engine.config.timeouts.start, "attached", call).await?;
    let streams = attached.map_err(|error| exec_failure(id, &error))?;

    let process = FirstProcess { engine: Arc::clone(engine), id: id.clone(), container_id };
    let exec = ExecSpec { tty: config.tty == Some(true), ..exec.clone() };
    Ok(relay::spawn(engine, process, &exec, streams.output, streams.input))
}

struct FirstProcess {
    engine: Arc<Engine>,
    id: ContainerId,
    container_id: String,
}

impl Process for FirstProcess {
    /// Retries, because the Docker Engine rejects the call until the container has started.
    async fn resize(&self, columns: u16, rows: u16) {
        for _ in 0..POLL_ATTEMPTS_MAX {
            let state = self.engine.inspect(&self.id).await.map(|container| observe::state(&container));
            if !matches!(state, Ok(ContainerState::Created)) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        let options = ResizeContainerTTYOptions { h: rows.into(), w: columns.into() };
        let call = self.engine.client.resize_container_tty(&self.container_id, options);
        // The container may have exited.
        let _ignored = with_timeout(self.engine.config.timeouts.inspect, "resized", call).await;
    }

    async fn signal(&self, signal: i32) {
        let options = KillContainerOptions { signal: signal.to_string() };
        let call = self.engine.client.kill_container(&self.container_id, Some(options));
        // The container may have exited.
        let _ignored = with_timeout(self.engine.config.timeouts.inspect, "signalled", call).await;
    }

    async fn exit_code(&self) -> i32 {
        let mut waited = std::pin::pin!(self.engine.client.wait_container(&self.container_id, None));

        observe::exit_code(match waited.next().await {
            Some(Ok(exit)) => Some(exit.status_code),
            Some(Err(Error::DockerContainerWaitError { code, .. })) => Some(code),
            Some(Err(_)) | None => None,
        })
    }
}
