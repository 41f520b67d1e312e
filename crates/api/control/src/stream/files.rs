//! Files of a container: looked at, read, written.

use barque_proto::agent::v1::FilesWanted;
use barque_proto::agent::v1::files_wanted::Action;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::control::v1::{
    GetFileRequest, GetFileResponse, ReadFilesRequest, ReadFilesResponse, WriteFilesRequest,
    WriteFilesResponse,
};
use barque_streams::AgentStream;
use futures::StreamExt;
use tonic::{Request, Status, Streaming};

use super::upload::upload;
use super::{Files, LATE, broken, failed, first, unexpected};
use crate::call::{Api, in_time};
use crate::error::status;
use crate::quota::Permit;

/// Whose files, and where.
struct Place {
    cluster: String,
    task: String,
    container: String,
    path: String,
}

pub(crate) async fn get(api: &Api, request: Request<GetFileRequest>) -> Result<GetFileResponse, Status> {
    let _permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let GetFileRequest { cluster, task, container, path } = request.into_inner();
    let mut agent = open(api, &caller, Place { cluster, task, container, path }, Action::Look).await?;
    let heard = async {
        match agent.from_agent.recv().await.ok_or_else(broken)?.frame {
            Some(Frame::File(file)) => Ok(GetFileResponse { file: Some(file) }),
            Some(Frame::End(end)) if end.error.is_empty() => Ok(GetFileResponse { file: None }),
            Some(Frame::End(end)) => Err(failed(end)),
            _ => Err(unexpected()),
        }
    };
    in_time(heard, LATE).await
}

pub(crate) async fn read(api: &Api, request: Request<ReadFilesRequest>) -> Result<Files, Status> {
    let permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let ReadFilesRequest { cluster, task, container, path } = request.into_inner();
    let agent = open(api, &caller, Place { cluster, task, container, path }, Action::Read).await?;
    Ok(futures::stream::unfold(Some((agent, permit)), next).boxed())
}

type State = Option<(AgentStream, Permit)>;

async fn next(state: State) -> Option<(Result<ReadFilesResponse, Status>, State)> {
    let (mut agent, permit) = state?;
    let Some(frame) = agent.from_agent.recv().await else { return Some((Err(broken()), None)) };
    match frame.frame {
        Some(Frame::Output(output)) => {
            Some((Ok(ReadFilesResponse { chunk: output.data }), Some((agent, permit))))
        }
        Some(Frame::End(end)) if end.error.is_empty() => None,
        Some(Frame::End(end)) => Some((Err(failed(end)), None)),
        _ => Some((Err(unexpected()), None)),
    }
}

pub(crate) async fn write(
    api: &Api,
    request: Request<Streaming<WriteFilesRequest>>,
) -> Result<WriteFilesResponse, Status> {
    let _permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let mut chunks = request.into_inner();
    let WriteFilesRequest { cluster, task, container, directory, chunk } = first(&mut chunks).await?;
    let place = Place { cluster, task, container, path: directory };
    let agent = open(api, &caller, place, Action::Write).await?;
    let chunk_of = |request: WriteFilesRequest| request.chunk;
    upload(agent, (chunk, chunks), chunk_of, |_| Err(unexpected())).await?;
    Ok(WriteFilesResponse {})
}

async fn open(
    api: &Api,
    caller: &barque_operations::Caller,
    place: Place,
    action: Action,
) -> Result<AgentStream, Status> {
    let Place { cluster, task, container, path } = place;
    let task = api.task(&cluster, &task).await?;
    let want = FilesWanted { task: task.id.to_string(), container, path, action: action.into() };
    let opened = async { api.operations.files(caller, &task, want).await.map_err(status) };
    in_time(opened, LATE).await
}
