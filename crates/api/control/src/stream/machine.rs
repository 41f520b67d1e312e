//! Commands on the machine of an instance, and another program for its agent.

use std::time::Duration;

use barque_operations::instance::InstanceView;
use barque_operations::machine::AgentUpdate;
use barque_operations::{Consistency, ErrorKind, OperationError};
use barque_proto::agent::v1::MachineCommand;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::control::v1::run_command_response::Message as Answer;
use barque_proto::control::v1::{
    RunCommandRequest, RunCommandResponse, UpdateAgentRequest, UpdateAgentResponse,
};
use barque_streams::AgentStream;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tonic::{Status, Streaming};

use super::{LATE, broken, first, pieces, unexpected};
use crate::call::{Api, in_time};
use crate::error::status;
use crate::input::{given, invalid, required};
use crate::quota::Permit;

/// What a command says, as it is sent.
pub(crate) type Commands = BoxStream<'static, Result<RunCommandResponse, Status>>;

/// A day.
const TIME_LIMIT_S_MAX: u32 = 24 * 60 * 60;
/// Input that comes with a command.
const INPUT_BYTES_MAX: usize = 1024 * 1024;
/// How long an agent may take for a program: some hundred megabytes over a slow line, and a look at it.
const UPDATE_TIME_MAX: Duration = Duration::from_secs(30 * 60);

pub(crate) async fn run(api: &Api, who: &str, request: RunCommandRequest) -> Result<Commands, Status> {
    let permit = api.admit_stream()?;
    let RunCommandRequest { cluster, instance, command } = request;
    let command = required(command, "command")?;
    check(&command)?;
    let view = find(api, &cluster, &instance).await?;
    let opened = async { api.operations.run_on_machine(who, &view, command).await.map_err(status) };
    let agent = in_time(opened, LATE).await?;
    Ok(futures::stream::unfold(Some((agent, permit)), next).boxed())
}

fn check(command: &MachineCommand) -> Result<(), Status> {
    let has_command = !command.command.is_empty();
    match Action::try_from(command.action) {
        Err(_) => return Err(invalid("action: a word of a later release")),
        Ok(Action::Unspecified) if !has_command => return Err(invalid("command is missing")),
        Ok(Action::PruneImages | Action::CollectLogs) if has_command => {
            return Err(invalid("command and action exclude each other"));
        }
        Ok(_) => {}
    }
    if has_command && !(1..=TIME_LIMIT_S_MAX).contains(&command.time_limit_s) {
        return Err(invalid(format!("time_limit_s must be 1 to {TIME_LIMIT_S_MAX}")));
    }
    if command.input.len() > INPUT_BYTES_MAX {
        return Err(invalid(format!("input has more than {INPUT_BYTES_MAX} bytes")));
    }
    Ok(())
}

type State = Option<(AgentStream, Permit)>;

async fn next(state: State) -> Option<(Result<RunCommandResponse, Status>, State)> {
    let (mut agent, permit) = state?;
    let answer = |message| Ok(RunCommandResponse { message: Some(message) });
    match agent.from_agent.recv().await.map(|frame| frame.frame) {
        Some(Some(Frame::Output(output))) => Some((answer(Answer::Output(output)), Some((agent, permit)))),
        Some(Some(Frame::End(end))) => Some((answer(Answer::End(end)), None)),
        None => Some((Err(broken()), None)),
        Some(_) => Some((Err(unexpected()), None)),
    }
}

pub(crate) async fn update(
    api: &Api,
    who: &str,
    mut chunks: Streaming<UpdateAgentRequest>,
) -> Result<UpdateAgentResponse, Status> {
    let _permit = api.admit_stream()?;
    let UpdateAgentRequest { cluster, instance, from_master, chunk } = first(&mut chunks).await?;
    let view = find(api, &cluster, &instance).await?;
    let operations = &api.operations;
    let updated = async {
        if from_master {
            return operations.update_agent(who, &view, operations.own_program(&view).await?).await;
        }
        // Only the caller himself can learn of it, and he knows.
        let failed = |status: Status| OperationError::new(ErrorKind::InvalidParameter, status.message());
        let program = pieces(chunk, chunks, |message| message.chunk).map_err(failed);
        operations.update_agent(who, &view, program).await
    };
    let updated = tokio::time::timeout(UPDATE_TIME_MAX, updated).await;
    let AgentUpdate { version, id } =
        updated.map_err(|_| Status::deadline_exceeded(LATE))?.map_err(status)?;
    Ok(UpdateAgentResponse { version, update: id })
}

async fn find(api: &Api, cluster: &str, instance: &str) -> Result<InstanceView, Status> {
    if instance.is_empty() {
        return Err(invalid("instance is missing"));
    }
    let found = async {
        let found = api.operations.get_instance(given(cluster), instance, Consistency::Linearizable);
        found.await.map_err(status)
    };
    in_time(found, "nobody answered in time").await
}
