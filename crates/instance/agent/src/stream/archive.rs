//! Exports and imports shared volumes as compressed archives, for backups, restores and moves.
//!
//! A transfer runs in a task of its own, which the end of the stream only asks to stop. It therefore always resumes the
//! containers that it has paused, and deletes what it has left incomplete. After a crash, [`journal`] does that.

mod btrfs;
mod error;
mod export;
mod import;
mod journal;
mod meter;
mod writers;

pub(super) use error::ArchiveError;

use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use crate::engine::Shared;
use barque_files::archive::CHUNKS_MAX;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::volume_archive_request::Action;
use barque_proto::agent::v1::{StreamFrame, VolumeArchiveProgress, VolumeArchiveRequest};
use journal::Journal;
use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Streaming;

/// The master takes the progress frames as proof that a silent transfer is alive.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Serves the transfers of a host's volumes.
pub(super) struct Archives {
    shared: Arc<Shared>,
    /// `None` for an agent without a data directory.
    journal: Option<Journal>,
    /// Serializes pauses, because a task can write to several volumes.
    pausing: tokio::sync::Mutex<()>,
    tasks: TaskTracker,
}

/// One export or import.
#[derive(Clone)]
struct Transfer {
    archives: Arc<Archives>,
    volume: String,
    progress: Arc<Mutex<VolumeArchiveProgress>>,
    cancel: CancellationToken,
}

impl Archives {
    /// Starts to undo the transfers that an earlier process left unfinished.
    pub(super) fn start(shared: &Arc<Shared>, state_dir: Option<PathBuf>, tasks: TaskTracker) -> Arc<Self> {
        let journal = state_dir.map(|dir| Journal::new(&dir));
        for entry in journal.iter().flat_map(Journal::unfinished) {
            let shared = Arc::clone(shared);
            tasks.spawn(async move { entry.undo(&shared).await });
        }

        Arc::new(Self { shared: Arc::clone(shared), journal, pausing: tokio::sync::Mutex::new(()), tasks })
    }

    pub(super) async fn serve(
        self: &Arc<Self>,
        request: VolumeArchiveRequest,
        input: &mut Streaming<StreamFrame>,
        caller: &CallerSender,
    ) -> Outcome {
        let action = request.action();
        if action == Action::Unspecified || !barque_runtime::is_plain_name(&request.name) {
            return Err(StreamError::Unsupported);
        }
        tracing::info!(principal = request.caller, volume = request.name, ?action, "transferring a volume");

        let cancel = self.shared.stop.child_token();
        let _cancels_on_drop = cancel.clone().drop_guard();
        let transfer =
            Transfer { archives: Arc::clone(self), volume: request.name, progress: Arc::default(), cancel };
        let progress = Arc::clone(&transfer.progress);
        let report = || caller.send(Frame::VolumeProgress(*progress.lock()));

        let (chunks, received) = mpsc::channel(CHUNKS_MAX);
        let mut work = match action {
            Action::Import => self.tasks.spawn(transfer.import(received)),
            Action::BackUp => self.tasks.spawn(transfer.back_up(caller.clone())),
            Action::Export | Action::Unspecified => self.tasks.spawn(transfer.export(caller.clone())),
        };
        let mut receiving = std::pin::pin!(import::receive(input, chunks));
        let mut ticks = tokio::time::interval(PROGRESS_INTERVAL);

        let outcome = loop {
            tokio::select! {
                outcome = &mut work => break outcome,
                () = &mut receiving => return Err(StreamError::CallerDisconnected),
                _ = ticks.tick() => report().await?,
            }
        };
        outcome.map_err(ArchiveError::from).flatten()?;
        report().await?;
        Ok(0)
    }
}

impl Transfer {
    fn shared(&self) -> &Shared {
        &self.archives.shared
    }

    /// Claims the volume for this transfer.
    fn begin(&self) -> Result<journal::Entry, ArchiveError> {
        self.archives.journal.as_ref().ok_or(ArchiveError::Unsupported)?.begin(&self.volume)
    }

    /// Returns the directory with the volume's data.
    async fn directory(&self) -> Result<PathBuf, ArchiveError> {
        Ok(self.shared().runtime.shared_volume_directory(&self.volume).await?)
    }
}

fn open_directory(path: &Path) -> Result<OwnedFd, ArchiveError> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())
        .map_err(|error| barque_files::FilesError::at(path, error))?)
}
