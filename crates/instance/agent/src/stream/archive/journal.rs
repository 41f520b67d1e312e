//! Records what each transfer must undo, so that a restarted agent can undo it too.

use super::{ArchiveError, btrfs};
use crate::engine::Shared;
use crate::stream::volumes;
use barque_files::durable;
use barque_runtime::{ContainerId, TaskKey};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Delay before another attempt to undo a transfer, for example while the Docker Engine restarts.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
const RECORD_FILE: &str = "undo.json";

/// A directory with one subdirectory for each volume that is being transferred.
pub(super) struct Journal(PathBuf);

/// The claim of one transfer on its volume.
pub(super) struct Entry {
    directory: PathBuf,
    volume: String,
    undo: Undo,
}

/// What a transfer may have left behind.
#[derive(Default, Serialize, Deserialize)]
pub(super) enum Undo {
    #[default]
    Nothing,
    /// Resume these containers, given by task and name.
    Pause(Vec<(String, String)>),
    /// Delete this snapshot.
    Snapshot(PathBuf),
    /// Delete the volume, which is incomplete.
    Import,
}

impl Journal {
    pub(super) fn new(state_dir: &Path) -> Self {
        Self(state_dir.join("volume-transfers"))
    }

    pub(super) fn begin(&self, volume: &str) -> Result<Entry, ArchiveError> {
        let directory = self.0.join(volume);
        fs::create_dir_all(&self.0)?;

        match fs::create_dir(&directory) {
            Ok(()) => Ok(Entry { directory, volume: volume.to_owned(), undo: Undo::Nothing }),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(ArchiveError::Busy(volume.to_owned()))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the entries of an earlier process. It must be called before the first [`Journal::begin`].
    pub(super) fn unfinished(&self) -> Vec<Entry> {
        let read = |found: fs::DirEntry| {
            let record = fs::read(found.path().join(RECORD_FILE)).unwrap_or_default();
            Entry {
                directory: found.path(),
                volume: found.file_name().to_string_lossy().into_owned(),
                undo: serde_json::from_slice(&record).unwrap_or_default(),
            }
        };
        fs::read_dir(&self.0).into_iter().flatten().flatten().map(read).collect()
    }
}

impl Entry {
    /// Durably replaces what there is to undo.
    pub(super) async fn record(&mut self, undo: Undo) -> Result<(), ArchiveError> {
        let directory = self.directory.clone();
        let record = serde_json::to_vec(&undo).map_err(io::Error::from)?;
        let write = move || {
            durable::write(&directory.join(RECORD_FILE), &record)?;
            File::open(directory.join(".."))?.sync_all()
        };

        tokio::task::spawn_blocking(write).await??;
        self.undo = undo;
        Ok(())
    }

    /// Undoes the record and releases the volume. If the agent stops first, its next start continues.
    pub(super) async fn undo(self, shared: &Shared) {
        while let Err(error) = self.try_undo(shared).await {
            tracing::warn!(volume = self.volume, %error, "failed to clean up after the transfer of a volume");
            if shared.stop.run_until_cancelled(tokio::time::sleep(RETRY_BACKOFF)).await.is_none() {
                return;
            }
        }
    }

    async fn try_undo(&self, shared: &Shared) -> Result<(), ArchiveError> {
        match &self.undo {
            Undo::Nothing => {}
            Undo::Pause(containers) => {
                // One container that cannot be resumed must not keep the others paused.
                let mut outcome = Ok(());
                for (task, name) in containers.iter().cloned() {
                    let id = ContainerId { task: TaskKey(task), name };
                    outcome = outcome.and(shared.runtime.resume_container(&id).await);
                }
                outcome?;
            }
            Undo::Snapshot(path) => {
                let path = path.clone();
                tokio::task::spawn_blocking(move || btrfs::delete(&path)).await??;
            }
            // Until the copy is complete, a task can reach it only by a name without a period.
            Undo::Import if self.volume.contains('.') || volumes::users(shared, &self.volume).is_empty() => {
                shared.runtime.remove_shared_volume(&self.volume).await?;
            }
            Undo::Import => {
                tracing::warn!(volume = self.volume, "keeping an incomplete volume that a task uses")
            }
        }
        Ok(fs::remove_dir_all(&self.directory)?)
    }
}
