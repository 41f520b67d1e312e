//! Streams a task's log lines from its agent to the caller.

use barque_proto::agent::v1::ContainerLogsRequest;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::control::v1::{LogsRequest, LogsResponse};
use barque_streams::AgentStream;
use futures::StreamExt;
use tonic::Status;

use super::{Logs, agent_error, connection_lost, unexpected_frame};
use crate::call::Api;
use crate::quota::Permit;

pub(crate) async fn open(api: &Api, request: LogsRequest) -> Result<Logs, Status> {
    let permit = api.admit_stream()?;
    let LogsRequest { cluster, task, container, follow, since_ms, tail } = request;
    let task = api.task("barque:GetLogs", &cluster, &task).await?;
    let logs_request = ContainerLogsRequest { task: task.id.to_string(), container, follow, since_ms, tail };
    let agent = api.open_for(&task, StreamRequest::Logs(logs_request)).await?;
    Ok(futures::stream::unfold(Some((agent, permit)), next).boxed())
}

type State = Option<(AgentStream, Permit)>;

async fn next(state: State) -> Option<(Result<LogsResponse, Status>, State)> {
    let (mut agent, permit) = state?;
    let Some(frame) = agent.from_agent.recv().await else { return Some((Err(connection_lost()), None)) };
    match frame.frame {
        Some(Frame::LogLine(line)) => Some((Ok(LogsResponse { line: Some(line) }), Some((agent, permit)))),
        Some(Frame::End(end)) if end.error.is_empty() => None,
        Some(Frame::End(end)) => Some((Err(agent_error(end)), None)),
        Some(
            Frame::Open(_)
            | Frame::Input(_)
            | Frame::InputEnd(_)
            | Frame::Resize(_)
            | Frame::Signal(_)
            | Frame::Output(_)
            | Frame::OutputEnd(_)
            | Frame::ImageLoaded(_)
            | Frame::Invocation(_)
            | Frame::Volume(_)
            | Frame::VolumeProgress(_)
            | Frame::File(_)
            | Frame::Connected(_),
        )
        | None => Some((Err(unexpected_frame()), None)),
    }
}
