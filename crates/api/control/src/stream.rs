//! Streams between callers and agents.

mod conversation;
pub(crate) mod exec;
pub(crate) mod files;
pub(crate) mod image;
pub(crate) mod logs;
pub(crate) mod machine;
pub(crate) mod master;
pub(crate) mod port;
pub(crate) mod pull;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use barque_model::{InstanceId, Task};
use barque_operations::{Consistency, ErrorKind, OperationError};
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{StreamEnd, StreamFrame};
use barque_proto::control::v1::{ConnectPortResponse, ExecResponse, LogsResponse, ReadFilesResponse};
use barque_streams::{AgentStream, input_frames};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use tonic::Status;

use crate::call::{Api, in_time};
use crate::error::status;
use crate::input::given;

/// Log lines, as they are sent.
pub(crate) type Logs = BoxStream<'static, Result<LogsResponse, Status>>;
/// What a command says, as it is sent.
pub(crate) type Exec = BoxStream<'static, Result<ExecResponse, Status>>;
/// An archive of files, as it is sent.
pub(crate) type Files = BoxStream<'static, Result<ReadFilesResponse, Status>>;
/// What comes from a port, as it is sent.
pub(crate) type Port = BoxStream<'static, Result<ConnectPortResponse, Status>>;

/// How long a caller may pause within a file that he sends.
const CHUNK_TIME_MAX: Duration = Duration::from_secs(60);

/// How long a caller may wait with the first message of a stream.
const FIRST_MESSAGE_TIME_MAX: Duration = Duration::from_secs(10);

const LATE: &str = "the agent did not answer in time";

impl Api {
    /// The task that a caller wants to reach into.
    async fn task(&self, cluster: &str, task: &str) -> Result<Arc<Task>, Status> {
        let found = async {
            let found = self.operations.get_task(given(cluster), task, Consistency::Linearizable);
            Ok(found.await.map_err(status)?.task)
        };
        in_time(found, "nobody answered in time").await
    }

    /// A stream to the agent of a task's instance.
    async fn open_for(&self, task: &Task, want: Want) -> Result<AgentStream, Status> {
        let opened = async { self.operations.attach(task, want).await.map_err(status) };
        in_time(opened, LATE).await
    }

    async fn open(&self, instance: InstanceId, want: Want) -> Result<AgentStream, Status> {
        let opened = async {
            self.operations.streams().open(instance, want).await.map_err(|error| status(error.into()))
        };
        in_time(opened, LATE).await
    }
}

/// The first message of a caller's stream.
async fn first<T>(messages: &mut tonic::Streaming<T>) -> Result<T, Status> {
    let message = tokio::time::timeout(FIRST_MESSAGE_TIME_MAX, messages.message()).await;
    let message = message.map_err(|_| Status::deadline_exceeded("the first message did not come"))?;
    message?.ok_or_else(|| Status::invalid_argument("the stream ended before its first message"))
}

/// The pieces of a file that a caller sends: that of his first message, then the others.
fn pieces<M>(
    first: Bytes,
    rest: tonic::Streaming<M>,
    chunk: impl Fn(M) -> Bytes,
) -> impl Stream<Item = Result<Bytes, Status>> {
    let late = || Status::deadline_exceeded("no piece of the file came for a minute");
    let rest = tokio_stream::StreamExt::timeout(rest, CHUNK_TIME_MAX);
    let rest = rest.map(move |message| Ok(chunk(message.map_err(|_| late())??)));
    futures::stream::iter([Ok(first)]).chain(rest)
}

/// Sends input. False if the agent takes no more.
async fn send_input(to_agent: &mpsc::Sender<StreamFrame>, input: Bytes) -> bool {
    for piece in input_frames(input) {
        if to_agent.send(piece).await.is_err() {
            return false;
        }
    }
    true
}

fn frame(frame: Frame) -> StreamFrame {
    StreamFrame { frame: Some(frame) }
}

/// The agent, or the master between, went away in the middle.
fn broken() -> Status {
    let message = "the connection to the agent broke: try again";
    status(OperationError::new(ErrorKind::TargetNotConnected, message))
}

/// How a stream ended that did not go well.
fn failed(end: StreamEnd) -> Status {
    status(OperationError::new(ErrorKind::Client, end.error))
}

/// The agent sent what does not belong into this stream.
fn unexpected() -> Status {
    status(OperationError::new(ErrorKind::Server, "the agent sent a frame that does not belong here"))
}
