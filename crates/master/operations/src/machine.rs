//! Operations on the hosts of instances: remote commands and agent updates.

use crate::Operations;
use crate::error::{ErrorKind, OperationError};
use crate::instance::InstanceView;
use barque_model::attribute::CPU_ARCHITECTURE;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{AgentUpdateRequest, MachineCommand, MachineCommandRequest, StreamEnd};
use barque_streams::{AgentStream, upload};
use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use tokio_util::io::ReaderStream;

/// The running binary, even if its file has been replaced since startup.
const CURRENT_EXE: &str = "/proc/self/exe";
/// Size of the chunks in which the binary is read.
const CHUNK_BYTES: usize = 256 * 1024;

/// The exit code with which an agent reports that another update is in progress
/// (`proto/barque/agent/v1/machine.proto`).
const EXIT_UPDATE_IN_PROGRESS: i32 = 2;

/// An agent update that has been started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentUpdate {
    /// The version of the new binary.
    pub version: String,
    /// The ID under which the instance reports the result (`barque_model::attribute::AGENT_UPDATE`). Empty if
    /// the agent already runs this binary.
    pub id: String,
}

impl Operations {
    /// Logs the caller, command and instance, then runs the command on the instance's host.
    ///
    /// # Errors
    ///
    /// Returns `TargetNotConnectedException` if the agent is unreachable. A rejection by the agent is
    /// reported in the stream's final frame.
    pub async fn run_on_machine(
        &self,
        caller: &str,
        view: &InstanceView,
        command: MachineCommand,
    ) -> Result<AgentStream, OperationError> {
        let instance = &view.arn;
        let action = command.action();
        let argv = &command.command;
        tracing::info!(caller, instance, ?action, command = ?argv, "running a command on a host");
        let request = MachineCommandRequest { caller: caller.to_owned(), command: Some(command) };
        Ok(self.streams().open(view.instance.id, StreamRequest::MachineCommand(request)).await?)
    }

    /// Logs the caller, then sends a new binary to an instance's agent. Returns once the agent has verified
    /// the binary; the agent then switches to it on its own.
    ///
    /// # Errors
    ///
    /// Returns `TargetNotConnectedException` if the agent is unreachable, `ClientException` if it rejects the
    /// binary, or the error that `binary` yields.
    pub async fn update_agent(
        &self,
        caller: &str,
        view: &InstanceView,
        binary: impl Stream<Item = Result<Bytes, OperationError>>,
    ) -> Result<AgentUpdate, OperationError> {
        tracing::info!(caller, instance = view.arn, "sending a new binary to an agent");
        let id = format!("{:016x}", rand::random::<u64>());
        let request = AgentUpdateRequest { caller: caller.to_owned(), update: id.clone() };
        let opened = self.streams().open(view.instance.id, StreamRequest::AgentUpdate(request)).await?;
        let AgentStream { to_agent, mut from_agent } = opened;
        let mut sending = std::pin::pin!(upload(&to_agent, binary));
        let mut is_sent = false;
        let mut version = String::new();
        loop {
            let frame = tokio::select! {
                biased;
                frame = from_agent.recv() => frame.and_then(|frame| frame.frame),
                sent = &mut sending, if !is_sent => {
                    sent?;
                    is_sent = true;
                    continue;
                }
            };
            match frame {
                Some(Frame::End(StreamEnd { exit_code: EXIT_UPDATE_IN_PROGRESS, .. })) => {
                    let message =
                        "Another update of this agent is in progress. Wait until the agent reconnects.";
                    return Err(OperationError::new(ErrorKind::UpdateInProgress, message));
                }
                Some(Frame::End(StreamEnd { exit_code, error })) if error.is_empty() => {
                    return Ok(AgentUpdate { version, id: if exit_code == 0 { id } else { String::new() } });
                }
                Some(Frame::End(end)) => return Err(OperationError::client(end.error)),
                Some(frame) => {
                    if let Frame::Output(output) = frame {
                        version += &String::from_utf8_lossy(&output.data);
                    }
                }
                None => {
                    let message = "The connection to the agent was lost. Try again.";
                    return Err(OperationError::new(ErrorKind::TargetNotConnected, message));
                }
            }
        }
    }

    /// Updates an instance's agent to this master's release by sending it this master's binary.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `InvalidParameterException` for an unknown instance,
    /// `NoUpdateAvailableException` if the agent already runs this release, `ClientException` if it cannot
    /// run this binary, or an error of [`Operations::update_agent`].
    pub async fn update_agent_to_master_release(
        &self,
        caller: &str,
        cluster: Option<&str>,
        text: &str,
    ) -> Result<InstanceView, OperationError> {
        let view = self.authorize_instance("ecs:UpdateContainerAgent", cluster, text, None).await?;
        let agent = &view.instance.agent_version;
        let master = env!("CARGO_PKG_VERSION");
        if agent == master {
            let message = format!(
                "The agent already runs release {agent}, the same as the masters: there is no update \
                 available."
            );
            return Err(OperationError::new(ErrorKind::NoUpdateAvailable, message));
        }
        match self.update_agent(caller, &view, self.stream_own_binary(&view).await?).await {
            Ok(_) => Ok(view),
            // ECS does not define this error type for this operation.
            Err(error) if error.kind == ErrorKind::TargetNotConnected => {
                Err(OperationError::client(error.message))
            }
            Err(error) => Err(error),
        }
    }

    /// Streams this master's binary, for updating an instance's agent.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the instance has a different CPU architecture, or a server error if the
    /// binary cannot be read.
    pub async fn stream_own_binary(
        &self,
        view: &InstanceView,
    ) -> Result<impl Stream<Item = Result<Bytes, OperationError>> + use<>, OperationError> {
        let master_arch = if cfg!(target_arch = "aarch64") { "arm64" } else { std::env::consts::ARCH };
        if let Some(instance_arch) =
            view.instance.attribute(CPU_ARCHITECTURE).filter(|instance_arch| *instance_arch != master_arch)
        {
            return Err(OperationError::client(format!(
                "The instance's architecture is {instance_arch} and this master's is {master_arch}, \
                 so the master's binary cannot run there."
            )));
        }
        let read_error = |error: std::io::Error| {
            OperationError::new(
                ErrorKind::Server,
                format!("This master failed to read its own binary: {error}"),
            )
        };
        let file = tokio::fs::File::open(CURRENT_EXE).await.map_err(read_error)?;
        Ok(ReaderStream::with_capacity(file, CHUNK_BYTES).map_err(read_error))
    }
}
