//! Sends the archive of a volume.

use super::journal::{Entry, Undo};
use super::meter::Meter;
use super::writers::Writers;
use super::{ArchiveError, Transfer, btrfs, open_directory};
use crate::stream::frames::CallerSender;
use barque_files::archive::CHUNK_BYTES;
use barque_files::volume;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{Output, StreamFrame};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use walkdir::WalkDir;

/// The longest copy for which containers stay paused. Clients of a database rarely wait longer.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The fastest regular level, because a volume's tasks are down while it moves.
const ZSTD_LEVEL: i32 = 1;
/// The name of a snapshot, which lies beside the volume's directory and so out of the reach of containers.
const SNAPSHOT: &str = ".barque-snapshot";

/// Files that do not change while they are read.
enum Source {
    Directory(PathBuf),
    /// An uncompressed archive.
    Copy(File),
}

impl Transfer {
    /// Sends a volume that no container uses.
    pub(super) async fn export(self, caller: CallerSender) -> Result<(), ArchiveError> {
        let directory = self.directory().await?;
        let writers = Writers::find(&self).await?;
        if writers.running().next().is_some() {
            return Err(ArchiveError::InUse(self.volume));
        }

        self.measure(&directory).await?;
        self.send(Source::Directory(directory), caller).await?;
        writers.check_unchanged(&self).await
    }

    /// Sends a volume as it was at one instant.
    pub(super) async fn back_up(self, caller: CallerSender) -> Result<(), ArchiveError> {
        let directory = self.directory().await?;
        if btrfs::holds(&directory) {
            let mut entry = self.begin()?;
            let sent = match self.snapshot(&directory, &mut entry).await {
                Ok(snapshot) => Some(self.send(Source::Directory(snapshot), caller.clone()).await),
                Err(error) => {
                    tracing::warn!(volume = self.volume, %error, "failed to create a snapshot; copying instead");
                    None
                }
            };

            entry.undo(self.shared()).await;
            if let Some(sent) = sent {
                return sent;
            }
        }

        match self.copy_paused(directory).await? {
            Some(copy) => self.send(Source::Copy(copy), caller).await,
            None => self.export(caller).await,
        }
    }

    /// Returns the volume's directory in a new snapshot.
    async fn snapshot(&self, directory: &Path, entry: &mut Entry) -> Result<PathBuf, ArchiveError> {
        let snapshot = directory.with_file_name(SNAPSHOT);
        let directory = directory.to_owned();
        entry.record(Undo::Snapshot(snapshot.clone())).await?;
        let inside = spawn_blocking(move || btrfs::create(&directory, &snapshot)).await??;

        if self.measure(&inside).await? {
            return Err(io::Error::other("the volume contains a subvolume, which a snapshot omits").into());
        }
        Ok(inside)
    }

    /// Estimates the size of the archive. Returns whether a directory could be the placeholder of a subvolume.
    async fn measure(&self, directory: &Path) -> Result<bool, ArchiveError> {
        let files = WalkDir::new(directory).into_iter().flatten().flat_map(|entry| entry.metadata());
        let progress = std::sync::Arc::clone(&self.progress);
        let measure = move || {
            let mut total_bytes = 0;
            let mut has_placeholder = false;
            for file in files {
                // Each entry has three blocks of headers.
                total_bytes += file.len().min(file.blocks() * 512) + 3 * 512;
                has_placeholder |= file.is_dir() && file.ino() == btrfs::PLACEHOLDER_INODE;
            }
            progress.lock().total_bytes = total_bytes;
            has_placeholder
        };
        Ok(spawn_blocking(measure).await?)
    }

    /// Copies the volume to a local file while its containers are paused, so that the pause does not depend on the
    /// network or the destination. Returns `None` if no container is running.
    async fn copy_paused(&self, directory: PathBuf) -> Result<Option<File>, ArchiveError> {
        let pausing = self.cancel.run_until_cancelled(self.archives.pausing.lock()).await;
        let _pausing = pausing.ok_or(ArchiveError::Cancelled)?;
        let writers = Writers::find(self).await?;
        if writers.running().next().is_none() {
            return Ok(None);
        }

        let mut entry = self.begin()?;
        let started = Instant::now();
        let copied = async {
            writers.pause(self, &mut entry).await?;
            let transfer = self.clone();
            spawn_blocking(move || transfer.copy(&directory)).await?
        };
        let copied = copied.await;

        entry.undo(self.shared()).await;
        self.shared().paused.send_replace(BTreeSet::new());
        self.progress.lock().paused_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);

        writers.check_unchanged(self).await?;
        copied.map(Some)
    }

    /// Writes the archive to a file without a name, which therefore does not outlast a crash.
    fn copy(&self, directory: &Path) -> Result<File, ArchiveError> {
        let root = open_directory(directory)?;
        let file =
            BufWriter::with_capacity(CHUNK_BYTES, tempfile::tempfile_in(directory.with_file_name(""))?);
        let meter = Meter::new(file, self).filling(&root).within(PAUSE_MAX);

        let mut file = meter.run(|out| volume::export(&root, out))?.into_inner().map_err(io::Error::from)?;
        self.progress.lock().total_bytes = file.stream_position()?;
        file.rewind()?;
        Ok(file)
    }

    async fn send(&self, source: Source, caller: CallerSender) -> Result<(), ArchiveError> {
        let transfer = self.clone();
        let send = move || {
            let frames = FrameWriter { caller, transfer: transfer.clone() };
            let mut encoder = zstd::Encoder::new(BufWriter::with_capacity(CHUNK_BYTES, frames), ZSTD_LEVEL)?;
            encoder.include_checksum(true)?;

            let encoder = Meter::new(encoder, &transfer).run(|out| match source {
                Source::Directory(path) => Ok(volume::export(&open_directory(&path)?, out)?),
                Source::Copy(file) => io::copy(&mut BufReader::with_capacity(CHUNK_BYTES, file), out)
                    .map(drop)
                    .map_err(ArchiveError::Io),
            })?;
            Ok::<(), ArchiveError>(encoder.finish()?.flush()?)
        };
        spawn_blocking(send).await??;

        // A volume that was deleted meanwhile has been read only in part.
        self.directory().await.map(drop)
    }
}

/// Sends what is written as output frames.
struct FrameWriter {
    caller: CallerSender,
    transfer: Transfer,
}

impl Write for FrameWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let data = Bytes::copy_from_slice(&bytes[..bytes.len().min(CHUNK_BYTES)]);
        let count = data.len();
        let frame = StreamFrame { frame: Some(Frame::Output(Output { data, stderr: false })) };

        let sent = self.transfer.cancel.run_until_cancelled(self.caller.0.send(frame));
        match futures::executor::block_on(sent) {
            Some(Ok(())) => Ok(count),
            Some(Err(_)) | None => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
