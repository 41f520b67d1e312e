//! Files of a container: looked at, sent out and taken in as archives.

use super::container::Running;
use super::error::StreamError;
use super::frames::{Outcome, ToCaller};
use crate::engine::Shared;
use barque_files::{Archive, BYTES_MAX, FileKind, FileStat, FilesError, Piece, archive};
use barque_proto::agent::v1::file::Kind;
use barque_proto::agent::v1::files_wanted::Action;
use barque_proto::agent::v1::{File, FilesWanted, Output, StreamFrame, stream_frame::Frame};
use bytes::Bytes;
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;

/// How long either side may keep the other waiting.
const PAUSE_MAX: Duration = Duration::from_secs(60);

pub(super) async fn serve(
    shared: &Shared,
    wanted: FilesWanted,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let container = Running::find(shared, &wanted.task, &wanted.container)?;
    let (id, path) = (container.id(), wanted.path.as_str());

    let work = async {
        match wanted.action() {
            Action::Look => {
                if let Some(stat) = shared.runtime.stat_file(&id, path).await? {
                    caller.send(Frame::File(file(stat))).await?;
                }
                Ok(0)
            }
            Action::Read => send(shared.runtime.read_files(&id, path).await?, caller).await,
            Action::Write => {
                let (pieces, archive) = mpsc::channel(archive::PIECES_MAX);
                tokio::select! {
                    written = shared.runtime.write_files(&id, path, archive) => written.map(|()| 0).map_err(StreamError::Files),
                    broken = take(input, pieces) => Err(broken),
                }
            }
            Action::Unspecified => Err(StreamError::Unsupported),
        }
    };
    tokio::select! {
        outcome = work => outcome,
        () = container.until_ended() => Err(container.has_ended()),
        () = caller.gone() => Err(StreamError::CallerDisconnected),
    }
}

/// Sends an archive for as long as it comes and is taken.
async fn send(mut archive: Archive, caller: &ToCaller) -> Outcome {
    let mut left = BYTES_MAX;
    loop {
        let piece = within_pause(archive.recv(), "reading from the container").await?;
        let mut piece = piece.unwrap_or(Err(FilesError::BrokenOff))?;
        if piece.is_empty() {
            return Ok(0);
        }
        left = left.checked_sub(piece.len() as u64).ok_or(FilesError::TooLarge)?;
        while !piece.is_empty() {
            let data = piece.split_to(piece.len().min(archive::PIECE_BYTES));
            let output = Frame::Output(Output { data, stderr: false });
            within_pause(caller.send(output), "sending to the caller").await??;
        }
    }
}

/// Passes an archive on until its end. Comes back only if it breaks off: what became of it says who unpacks it.
async fn take(input: &mut Streaming<StreamFrame>, pieces: mpsc::Sender<Piece>) -> StreamError {
    let mut left = BYTES_MAX;
    loop {
        let frame = match within_pause(input.message(), "receiving from the caller").await {
            Ok(Ok(Some(frame))) => frame.frame,
            Ok(Ok(None) | Err(_)) => return FilesError::BrokenOff.into(),
            Err(late) => return late,
        };
        let piece = match frame {
            Some(Frame::Input(data)) if data.is_empty() => continue,
            Some(Frame::Input(data)) => data,
            Some(Frame::InputEnd(_)) => Bytes::new(),
            _ => continue,
        };
        let is_last = piece.is_empty();
        let Some(less) = left.checked_sub(piece.len() as u64) else {
            return FilesError::TooLarge.into();
        };
        left = less;
        match within_pause(pieces.send(Ok(piece)), "writing to the container").await {
            // Whoever unpacks has given up and is about to say why; or has all.
            Ok(sent) if sent.is_err() || is_last => return std::future::pending().await,
            Ok(_) => {}
            Err(late) => return late,
        }
    }
}

async fn within_pause<T>(wait: impl Future<Output = T>, operation: &'static str) -> Result<T, StreamError> {
    let late = |_| StreamError::CopyTimeout { operation, seconds: PAUSE_MAX.as_secs() };
    tokio::time::timeout(PAUSE_MAX, wait).await.map_err(late)
}

fn file(stat: FileStat) -> File {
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
