//! Streams between callers and agents.

mod duplex;
pub(crate) mod exec;
pub(crate) mod files;
pub(crate) mod image;
pub(crate) mod logs;
pub(crate) mod machine;
pub(crate) mod master;
pub(crate) mod port;
pub(crate) mod pull;
mod upload;

use barque_operations::instance::InstanceView;
use std::sync::Arc;
use std::time::Duration;

use barque_model::{InstanceId, Task};
use barque_operations::{ErrorKind, OperationError};
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{StreamEnd, StreamFrame};
use barque_proto::control::v1::{ConnectPortResponse, ExecResponse, LogsResponse, ReadFilesResponse};
use barque_streams::{AgentStream, input_frames};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use tonic::Status;

use crate::call::{Api, with_timeout};
use crate::error::status;
use crate::input::non_empty;

/// The response stream of log lines.
pub(crate) type Logs = BoxStream<'static, Result<LogsResponse, Status>>;
/// The response stream of an exec session.
pub(crate) type Exec = BoxStream<'static, Result<ExecResponse, Status>>;
/// The response stream of a file archive.
pub(crate) type Files = BoxStream<'static, Result<ReadFilesResponse, Status>>;
/// The response stream of a port connection.
pub(crate) type Port = BoxStream<'static, Result<ConnectPortResponse, Status>>;

/// Maximum gap between two chunks of an upload.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for the first message of a stream.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

const AGENT_TIMEOUT_MESSAGE: &str = "the agent did not respond in time";

impl Api {
    /// Authorizes `action` on the task that a stream targets, and returns the task.
    async fn task(&self, action: &'static str, cluster: &str, task: &str) -> Result<Arc<Task>, Status> {
        let found =
            async { self.operations.authorize_task(action, non_empty(cluster), task).await.map_err(status) };
        with_timeout(found, "timed out looking up the task").await
    }

    /// Authorizes `action` on an instance, and returns the instance. `name` is added to the audit record.
    pub(crate) async fn instance(
        &self,
        action: &'static str,
        cluster: Option<&str>,
        instance: &str,
        name: Option<&str>,
    ) -> Result<InstanceView, Status> {
        let found = async {
            self.operations.authorize_instance(action, cluster, instance, name).await.map_err(status)
        };
        with_timeout(found, "timed out looking up the instance").await
    }

    /// Opens a stream to the agent of a task's instance.
    async fn open_for(&self, task: &Task, request: StreamRequest) -> Result<AgentStream, Status> {
        let opened = async { self.operations.attach(task, request).await.map_err(status) };
        with_timeout(opened, AGENT_TIMEOUT_MESSAGE).await
    }

    async fn open(&self, instance: InstanceId, request: StreamRequest) -> Result<AgentStream, Status> {
        let opened = async {
            self.operations.streams().open(instance, request).await.map_err(|error| status(error.into()))
        };
        with_timeout(opened, AGENT_TIMEOUT_MESSAGE).await
    }
}

/// Receives the first message of a request stream.
async fn first_message<T>(messages: &mut tonic::Streaming<T>) -> Result<T, Status> {
    let message = tokio::time::timeout(FIRST_MESSAGE_TIMEOUT, messages.message()).await;
    let message =
        message.map_err(|_| Status::deadline_exceeded("timed out waiting for the first message"))?;
    message?.ok_or_else(|| Status::invalid_argument("the stream ended before its first message"))
}

/// Returns the chunks of an upload: `first_message`, followed by those of the remaining messages.
fn upload_chunks<M>(
    first_chunk: Bytes,
    rest: tonic::Streaming<M>,
    chunk: impl Fn(M) -> Bytes,
) -> impl Stream<Item = Result<Bytes, Status>> {
    let timed_out =
        || Status::deadline_exceeded("the upload timed out: no chunk was received for one minute");
    let rest = tokio_stream::StreamExt::timeout(rest, CHUNK_TIMEOUT);
    let rest = rest.map(move |message| Ok(chunk(message.map_err(|_| timed_out())??)));
    futures::stream::iter([Ok(first_chunk)]).chain(rest)
}

/// Sends input to the agent. Returns false if the agent has closed the stream.
async fn send_input(to_agent: &mpsc::Sender<StreamFrame>, input: Bytes) -> bool {
    for input_frame in input_frames(input) {
        if to_agent.send(input_frame).await.is_err() {
            return false;
        }
    }
    true
}

fn frame(frame: Frame) -> StreamFrame {
    StreamFrame { frame: Some(frame) }
}

/// Returns the status for a stream that lost its connection to the agent or to a relaying master.
fn connection_lost() -> Status {
    let message = "the connection to the agent was lost; try again";
    status(OperationError::new(ErrorKind::TargetNotConnected, message))
}

/// Returns the status for a stream that the agent ended with an error.
fn agent_error(end: StreamEnd) -> Status {
    status(OperationError::new(ErrorKind::Client, end.error))
}

/// Returns the status for a frame that is not valid on this stream.
fn unexpected_frame() -> Status {
    status(OperationError::new(ErrorKind::Server, "the agent sent an unexpected frame"))
}
