//! Inspects files in a container and copies them in and out as archives.

use super::container::RunningContainer;
use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use crate::engine::Shared;
use barque_files::{Archive, BYTES_MAX, Chunk, FileKind, FileStat, FilesError, archive};
use barque_proto::agent::v1::file::Kind;
use barque_proto::agent::v1::files_request::Action;
use barque_proto::agent::v1::{File, FilesRequest, Output, StreamFrame, stream_frame::Frame};
use bytes::Bytes;
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Maximum time that either side may stall the transfer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn serve(
    shared: &Shared,
    request: FilesRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let container = RunningContainer::find(shared, &request.task, &request.container)?;
    let id = container.id();
    let path = request.path.as_str();

    let work = async {
        match request.action() {
            Action::Look => {
                if let Some(stat) = shared.runtime.stat_file(&id, path).await? {
                    caller.send(Frame::File(stat_to_proto(stat))).await?;
                }
                Ok(0)
            }
            Action::Read => send_archive(shared.runtime.read_files(&id, path).await?, caller).await,
            Action::Write => {
                let (chunks, archive) = mpsc::channel(archive::CHUNKS_MAX);
                tokio::select! {
                    written = shared.runtime.write_files(&id, path, archive) => written.map(|()| 0).map_err(StreamError::Files),
                    error = receive_archive(input, chunks) => Err(error),
                }
            }
            Action::Unspecified => Err(StreamError::Unsupported),
        }
    };
    tokio::select! {
        outcome = work => outcome,
        () = container.wait_for_exit() => Err(container.exit_message()),
        () = caller.closed() => Err(StreamError::CallerDisconnected),
    }
}

/// Streams an archive to the caller until it ends or either side stalls.
async fn send_archive(mut archive: Archive, caller: &CallerSender) -> Outcome {
    let mut remaining_bytes = BYTES_MAX;
    loop {
        let chunk = with_idle_timeout(archive.recv(), "reading from the container").await?;
        let mut chunk = chunk.unwrap_or(Err(FilesError::Truncated))?;
        if chunk.is_empty() {
            return Ok(0);
        }
        remaining_bytes = remaining_bytes.checked_sub(chunk.len() as u64).ok_or(FilesError::TooLarge)?;
        while !chunk.is_empty() {
            let data = chunk.split_to(chunk.len().min(archive::CHUNK_BYTES));
            let output = Frame::Output(Output { data, stderr: false });
            with_idle_timeout(caller.send(output), "sending to the caller").await??;
        }
    }
}

/// Forwards an incoming archive to the extractor. Returns only if the transfer fails; otherwise the extractor
/// reports the result.
async fn receive_archive(input: &mut Streaming<StreamFrame>, chunks: mpsc::Sender<Chunk>) -> StreamError {
    let mut remaining_bytes = BYTES_MAX;
    loop {
        let frame = match with_idle_timeout(input.message(), "receiving from the caller").await {
            Ok(Ok(Some(frame))) => frame.frame,
            Ok(Ok(None) | Err(_)) => return FilesError::Truncated.into(),
            Err(timed_out) => return timed_out,
        };
        let chunk = match frame {
            Some(Frame::Input(data)) if data.is_empty() => continue,
            Some(Frame::Input(data)) => data,
            Some(Frame::InputEnd(_)) => Bytes::new(),
            _ => continue,
        };
        let is_last = chunk.is_empty();
        let Some(new_remaining) = remaining_bytes.checked_sub(chunk.len() as u64) else {
            return FilesError::TooLarge.into();
        };
        remaining_bytes = new_remaining;
        match with_idle_timeout(chunks.send(Ok(chunk)), "writing to the container").await {
            // The extractor has either failed or received the whole archive, and will report the result.
            Ok(sent) if sent.is_err() || is_last => return std::future::pending().await,
            Ok(_) => {}
            Err(timed_out) => return timed_out,
        }
    }
}

async fn with_idle_timeout<T>(
    wait: impl Future<Output = T>,
    operation: &'static str,
) -> Result<T, StreamError> {
    let timed_out = |_| StreamError::CopyTimeout { operation, seconds: IDLE_TIMEOUT.as_secs() };
    tokio::time::timeout(IDLE_TIMEOUT, wait).await.map_err(timed_out)
}

fn stat_to_proto(stat: FileStat) -> File {
    let kind = match stat.kind {
        FileKind::File => Kind::File,
        FileKind::Directory => Kind::Directory,
        FileKind::Link => Kind::Link,
        FileKind::Other => Kind::Other,
    };
    File {
        kind: kind.into(),
        size_bytes: stat.size_bytes,
        mode: stat.mode,
        modified_at_ms: stat.modified_at_ms,
        target: stat.target,
    }
}
