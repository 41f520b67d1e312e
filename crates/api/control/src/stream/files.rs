//! Inspects, reads and writes files in a container.

use barque_proto::agent::v1::FilesRequest;
use barque_proto::agent::v1::files_request::Action;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::control::v1::{
    GetFileRequest, GetFileResponse, ReadFilesRequest, ReadFilesResponse, WriteFilesRequest,
    WriteFilesResponse,
};
use barque_streams::AgentStream;
use futures::StreamExt;
use tonic::{Request, Status, Streaming};

use super::upload::upload;
use super::{AGENT_TIMEOUT_MESSAGE, Files, agent_error, connection_lost, first_message, unexpected_frame};
use crate::call::{Api, with_timeout};
use crate::error::status;
use crate::quota::Permit;

/// A path in a container.
struct ContainerPath {
    cluster: String,
    task: String,
    container: String,
    path: String,
}

pub(crate) async fn get(api: &Api, request: Request<GetFileRequest>) -> Result<GetFileResponse, Status> {
    let _permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let GetFileRequest { cluster, task, container, path } = request.into_inner();
    let mut agent =
        open(api, &caller, ContainerPath { cluster, task, container, path }, Action::Look).await?;
    let response = async {
        match agent.from_agent.recv().await.ok_or_else(connection_lost)?.frame {
            Some(Frame::File(file)) => Ok(GetFileResponse { file: Some(file) }),
            Some(Frame::End(end)) if end.error.is_empty() => Ok(GetFileResponse { file: None }),
            Some(Frame::End(end)) => Err(agent_error(end)),
            _ => Err(unexpected_frame()),
        }
    };
    with_timeout(response, AGENT_TIMEOUT_MESSAGE).await
}

pub(crate) async fn read(api: &Api, request: Request<ReadFilesRequest>) -> Result<Files, Status> {
    let permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let ReadFilesRequest { cluster, task, container, path } = request.into_inner();
    let agent = open(api, &caller, ContainerPath { cluster, task, container, path }, Action::Read).await?;
    Ok(futures::stream::unfold(Some((agent, permit)), next).boxed())
}

type State = Option<(AgentStream, Permit)>;

async fn next(state: State) -> Option<(Result<ReadFilesResponse, Status>, State)> {
    let (mut agent, permit) = state?;
    let Some(frame) = agent.from_agent.recv().await else { return Some((Err(connection_lost()), None)) };
    match frame.frame {
        Some(Frame::Output(output)) => {
            Some((Ok(ReadFilesResponse { chunk: output.data }), Some((agent, permit))))
        }
        Some(Frame::End(end)) if end.error.is_empty() => None,
        Some(Frame::End(end)) => Some((Err(agent_error(end)), None)),
        _ => Some((Err(unexpected_frame()), None)),
    }
}

pub(crate) async fn write(
    api: &Api,
    request: Request<Streaming<WriteFilesRequest>>,
) -> Result<WriteFilesResponse, Status> {
    let _permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let mut chunks = request.into_inner();
    let WriteFilesRequest { cluster, task, container, directory, chunk } = first_message(&mut chunks).await?;
    let target = ContainerPath { cluster, task, container, path: directory };
    let agent = open(api, &caller, target, Action::Write).await?;
    let chunk_of = |request: WriteFilesRequest| request.chunk;
    upload(agent, (chunk, chunks), chunk_of, |_| Err(unexpected_frame())).await?;
    Ok(WriteFilesResponse {})
}

async fn open(
    api: &Api,
    caller: &barque_operations::Caller,
    target: ContainerPath,
    action: Action,
) -> Result<AgentStream, Status> {
    let ContainerPath { cluster, task, container, path } = target;
    let permission = if action == Action::Write { "barque:WriteFiles" } else { "barque:ReadFiles" };
    let task = api.task(permission, &cluster, &task).await?;
    let request = FilesRequest { task: task.id.to_string(), container, path, action: action.into() };
    let opened = async { api.operations.files(caller, &task, request).await.map_err(status) };
    with_timeout(opened, AGENT_TIMEOUT_MESSAGE).await
}
