//! What operators do on the machines of instances, and the record of who did what.

use crate::error::{ErrorKind, OperationError};
use crate::instance::InstanceView;
use crate::{Consistency, Operations};
use barque_model::attribute::CPU_ARCHITECTURE;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{AgentUpdateWanted, MachineCommand, MachineCommandWanted, StreamEnd};
use barque_streams::{AgentStream, upload};
use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use tokio_util::io::ReaderStream;

/// This very program, also when its file has been replaced since it was started.
const OWN_PROGRAM: &str = "/proc/self/exe";
/// Pieces in which it is read.
const PIECE_BYTES: usize = 256 * 1024;

/// What an agent ends with that has another update to do (`proto/barque/agent/v1/machine.proto`).
const IN_PROGRESS: i32 = 2;

/// An agent that changes to another program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentUpdate {
    /// Version of that program.
    pub version: String,
    /// By this the instance tells how it went (`barque_model::attribute::AGENT_UPDATE`). Empty if the agent is that program already.
    pub id: String,
}

impl Operations {
    /// Runs a command on the machine of an instance. Who runs what and where goes into this master's log first.
    ///
    /// # Errors
    /// `TargetNotConnectedException` if nobody reaches its agent. What the agent refuses stands in the stream's end.
    pub async fn run_on_machine(
        &self,
        who: &str,
        view: &InstanceView,
        command: MachineCommand,
    ) -> Result<AgentStream, OperationError> {
        let (instance, action, words) = (&view.arn, command.action(), &command.command);
        tracing::info!(who, instance, ?action, command = ?words, "a command is run on a machine");
        let wanted = MachineCommandWanted { caller: who.to_owned(), command: Some(command) };
        Ok(self.streams().open(view.instance.id, Want::MachineCommand(wanted)).await?)
    }

    /// Gives the agent of an instance another program to be. It has looked at that program when this answers, and then changes to
    /// it by itself. Who does that goes into this master's log first.
    ///
    /// # Errors
    /// `TargetNotConnectedException` if nobody reaches the agent, `ClientException` if it refuses, and what `program` fails with.
    pub async fn update_agent(
        &self,
        who: &str,
        view: &InstanceView,
        program: impl Stream<Item = Result<Bytes, OperationError>>,
    ) -> Result<AgentUpdate, OperationError> {
        tracing::info!(who, instance = view.arn, "an agent is given another program to be");
        let id = format!("{:016x}", rand::random::<u64>());
        let wanted = AgentUpdateWanted { caller: who.to_owned(), update: id.clone() };
        let opened = self.streams().open(view.instance.id, Want::AgentUpdate(wanted)).await?;
        let AgentStream { to_agent, mut from_agent } = opened;
        let mut sending = std::pin::pin!(upload(&to_agent, program));
        let (mut is_sent, mut version) = (false, String::new());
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
                Some(Frame::End(StreamEnd { exit_code: IN_PROGRESS, .. })) => {
                    let message = "Another update of this agent is under way: wait until it is back.";
                    return Err(OperationError::new(ErrorKind::UpdateInProgress, message));
                }
                Some(Frame::End(StreamEnd { exit_code, error })) if error.is_empty() => {
                    return Ok(AgentUpdate { version, id: if exit_code == 0 { id } else { String::new() } });
                }
                Some(Frame::End(end)) => return Err(OperationError::client(end.error)),
                Some(frame) => {
                    if let Frame::Output(said) = frame {
                        version += &String::from_utf8_lossy(&said.data);
                    }
                }
                None => {
                    let message = "The connection to the agent broke: try again.";
                    return Err(OperationError::new(ErrorKind::TargetNotConnected, message));
                }
            }
        }
    }

    /// Brings the agent of an instance to the release of this master, by sending it the program that both are.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `InvalidParameterException` for an unknown instance, `NoUpdateAvailableException` if the agent is of
    /// this release, `ClientException` if it cannot be this program, and as [`Operations::update_agent`].
    pub async fn update_agent_from_here(
        &self,
        who: &str,
        cluster: Option<&str>,
        text: &str,
    ) -> Result<InstanceView, OperationError> {
        let view = self.get_instance(cluster, text, Consistency::Linearizable).await?;
        let (agent, master) = (&view.instance.agent_version, env!("CARGO_PKG_VERSION"));
        if agent == master {
            let message =
                format!("The agent is of release {agent}, as the masters are: there is no update available.");
            return Err(OperationError::new(ErrorKind::NoUpdateAvailable, message));
        }
        match self.update_agent(who, &view, self.own_program(&view).await?).await {
            Ok(_) => Ok(view),
            // ECS has no word for it here.
            Err(error) if error.kind == ErrorKind::TargetNotConnected => {
                Err(OperationError::client(error.message))
            }
            Err(error) => Err(error),
        }
    }

    /// The program that this master is, for the agent of an instance.
    ///
    /// # Errors
    /// `ClientException` if it does not run on that machine, or cannot be read.
    pub async fn own_program(
        &self,
        view: &InstanceView,
    ) -> Result<impl Stream<Item = Result<Bytes, OperationError>> + use<>, OperationError> {
        let own = if cfg!(target_arch = "aarch64") { "arm64" } else { std::env::consts::ARCH };
        if let Some(other) = view.instance.attribute(CPU_ARCHITECTURE).filter(|other| *other != own) {
            return Err(OperationError::client(format!(
                "The machine is of architecture {other}, this master of {own}: its program does not run there."
            )));
        }
        let failed = |error: std::io::Error| {
            OperationError::new(
                ErrorKind::Server,
                format!("This master cannot read its own program: {error}"),
            )
        };
        let file = tokio::fs::File::open(OWN_PROGRAM).await.map_err(failed)?;
        Ok(ReaderStream::with_capacity(file, PIECE_BYTES).map_err(failed))
    }
}
