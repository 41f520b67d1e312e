//! Runs commands on an instance's host and updates its agent's binary.

use std::time::Duration;

use barque_operations::instance::InstanceView;
use barque_operations::machine::AgentUpdate;
use barque_operations::{ErrorKind, OperationError};
use barque_proto::agent::v1::MachineCommand;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::control::v1::run_command_response::Message as Reply;
use barque_proto::control::v1::{
    RunCommandRequest, RunCommandResponse, UpdateAgentRequest, UpdateAgentResponse,
};
use barque_streams::AgentStream;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tonic::{Status, Streaming};

use super::{AGENT_TIMEOUT_MESSAGE, connection_lost, first_message, unexpected_frame, upload_chunks};
use crate::call::{Api, with_timeout};
use crate::error::status;
use crate::input::{invalid, non_empty, required};
use crate::quota::Permit;

/// The response stream of a host command.
pub(crate) type Commands = BoxStream<'static, Result<RunCommandResponse, Status>>;

/// Maximum time limit of a command: one day.
const TIME_LIMIT_S_MAX: u32 = 24 * 60 * 60;
/// Maximum size of a command's input.
const INPUT_BYTES_MAX: usize = 1024 * 1024;
/// Timeout for transferring a few hundred megabytes over a slow link and verifying the binary.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub(crate) async fn run(api: &Api, caller: &str, request: RunCommandRequest) -> Result<Commands, Status> {
    let permit = api.admit_stream()?;
    let RunCommandRequest { cluster, instance, command } = request;
    let command = required(command, "command")?;
    check(&command)?;
    let view = find_instance(api, "barque:RunCommand", &cluster, &instance).await?;
    let opened = async { api.operations.run_on_machine(caller, &view, command).await.map_err(status) };
    let agent = with_timeout(opened, AGENT_TIMEOUT_MESSAGE).await?;
    Ok(futures::stream::unfold(Some((agent, permit)), next).boxed())
}

fn check(command: &MachineCommand) -> Result<(), Status> {
    let has_command = !command.command.is_empty();
    match Action::try_from(command.action) {
        Err(_) => return Err(invalid("action: unknown value; the client may be newer than this master")),
        Ok(Action::Unspecified) if !has_command => return Err(invalid("command is missing")),
        Ok(action) if has_command && action != Action::Unspecified => {
            return Err(invalid("command and action are mutually exclusive"));
        }
        Ok(_) => {}
    }
    if has_command && !(1..=TIME_LIMIT_S_MAX).contains(&command.time_limit_s) {
        return Err(invalid(format!("time_limit_s must be 1 to {TIME_LIMIT_S_MAX}")));
    }
    if command.input.len() > INPUT_BYTES_MAX {
        return Err(invalid(format!("input exceeds {INPUT_BYTES_MAX} bytes")));
    }
    Ok(())
}

type State = Option<(AgentStream, Permit)>;

async fn next(state: State) -> Option<(Result<RunCommandResponse, Status>, State)> {
    let (mut agent, permit) = state?;
    let respond = |message| Ok(RunCommandResponse { message: Some(message) });
    match agent.from_agent.recv().await.map(|frame| frame.frame) {
        Some(Some(Frame::Output(output))) => Some((respond(Reply::Output(output)), Some((agent, permit)))),
        Some(Some(Frame::End(end))) => Some((respond(Reply::End(end)), None)),
        None => Some((Err(connection_lost()), None)),
        Some(_) => Some((Err(unexpected_frame()), None)),
    }
}

pub(crate) async fn update(
    api: &Api,
    caller: &str,
    mut chunks: Streaming<UpdateAgentRequest>,
) -> Result<UpdateAgentResponse, Status> {
    let _permit = api.admit_stream()?;
    let UpdateAgentRequest { cluster, instance, from_master, chunk } = first_message(&mut chunks).await?;
    let view = find_instance(api, "ecs:UpdateContainerAgent", &cluster, &instance).await?;
    let operations = &api.operations;
    let updated = async {
        if from_master {
            return operations.update_agent(caller, &view, operations.stream_own_binary(&view).await?).await;
        }
        // The upload failed on the caller's side, so the exact status is not important.
        let upload_error =
            |status: Status| OperationError::new(ErrorKind::InvalidParameter, status.message());
        let binary = upload_chunks(chunk, chunks, |message| message.chunk).map_err(upload_error);
        operations.update_agent(caller, &view, binary).await
    };
    let updated = tokio::time::timeout(UPDATE_TIMEOUT, updated).await;
    let AgentUpdate { version, id } =
        updated.map_err(|_| Status::deadline_exceeded(AGENT_TIMEOUT_MESSAGE))?.map_err(status)?;
    Ok(UpdateAgentResponse { version, update: id })
}

async fn find_instance(
    api: &Api,
    action: &'static str,
    cluster: &str,
    instance: &str,
) -> Result<InstanceView, Status> {
    if instance.is_empty() {
        return Err(invalid("instance is missing"));
    }
    api.instance(action, non_empty(cluster), instance, None).await
}
