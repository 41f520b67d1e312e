//! Writes a file to this master's disk.

use super::{Disk, Entry, TEMPORARY_SUFFIX, blocking};
use crate::Content;
use crate::format::{self, Encoder};
use barque_proto::blobs::v1::WriteFileRequest;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use std::fs;
use std::io::{self, Write};
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Writeback starts whenever this much has been written. The final sync is then short, and the Raft log's syncs do
/// not queue behind gigabytes of dirty pages.
const WRITEBACK_BYTES: u64 = 8 << 20;

impl Disk {
    /// Stores the file that `messages` carry. Stores nothing unless they end with the correct size.
    pub(crate) async fn receive(
        self: &Arc<Self>,
        messages: impl Stream<Item = io::Result<WriteFileRequest>> + Send + 'static,
    ) -> io::Result<()> {
        let interrupted = || io::Error::new(io::ErrorKind::UnexpectedEof, "the write was interrupted");
        let mut messages = messages.boxed();
        let first = messages.try_next().await?.ok_or_else(interrupted)?;
        let id = first.id.clone();
        let messages = stream::iter([Ok(first)]).chain(messages);
        let content = stream::try_unfold((messages, 0), move |(mut messages, received_bytes)| async move {
            let WriteFileRequest { data, size_bytes, .. } =
                messages.try_next().await?.ok_or_else(interrupted)?;
            let received_bytes = received_bytes + data.len() as u64;
            match size_bytes {
                None => Ok(Some((data, (messages, received_bytes)))),
                Some(size_bytes) if size_bytes == received_bytes && data.is_empty() => Ok(None),
                Some(_) => Err(interrupted()),
            }
        });
        self.store(&id, content.boxed()).await
    }

    /// Stores and syncs a file, replacing any copy of it. Stores nothing if `content` fails.
    pub(crate) async fn store(self: &Arc<Self>, id: &str, mut content: Content) -> io::Result<()> {
        if !format::is_id(id) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the file ID is invalid"));
        }
        let disk = Arc::clone(self);
        let id = id.to_owned();
        let mut writer = blocking(move || Writer::create(disk, id)).await?;
        while let Some(data) = content.try_next().await? {
            writer.encoder.push(data);
            if writer.encoder.has_block() {
                writer = blocking(move || writer.write_records(false).map(|()| writer)).await?;
            }
        }
        blocking(move || writer.commit()).await
    }
}

/// A temporary file, which is deleted unless it is committed.
struct Writer {
    disk: Arc<Disk>,
    id: String,
    path: PathBuf,
    /// `None` once the file has been committed.
    file: Option<fs::File>,
    encoder: Encoder,
    record: Vec<u8>,
    /// The writer's share of the disk's `used_bytes`.
    stored_bytes: u64,
    writeback_offset: u64,
}

impl Writer {
    fn create(disk: Arc<Disk>, id: String) -> io::Result<Self> {
        let path = disk.path(&format!("{id}.{:x}{TEMPORARY_SUFFIX}", rand::random::<u64>()));
        Ok(Self {
            file: Some(fs::File::create_new(&path)?),
            encoder: Encoder::new(disk.config.sealer.clone(), &id),
            disk,
            id,
            path,
            record: Vec::new(),
            stored_bytes: 0,
            writeback_offset: 0,
        })
    }

    fn write_records(&mut self, is_complete: bool) -> io::Result<()> {
        let Some(file) = &mut self.file else { return Ok(()) };
        while self.encoder.next_record(&mut self.record, is_complete) {
            let length = self.record.len() as u64;
            self.disk.check_space(length)?;
            self.disk.used_bytes.fetch_add(length, Ordering::Relaxed);
            self.stored_bytes += length;
            file.write_all(&self.record)?;
        }
        let dirty_bytes = self.stored_bytes - self.writeback_offset;
        if dirty_bytes >= WRITEBACK_BYTES {
            // On dirty pages, this advice starts writeback without waiting. It is only an optimization.
            let advice = rustix::fs::Advice::DontNeed;
            let _ = rustix::fs::fadvise(file, self.writeback_offset, NonZeroU64::new(dirty_bytes), advice);
            self.writeback_offset = self.stored_bytes;
        }
        Ok(())
    }

    fn commit(mut self) -> io::Result<()> {
        self.write_records(true)?;
        self.file.iter().try_for_each(fs::File::sync_data)?;
        fs::rename(&self.path, self.disk.path(&self.id))?;
        self.file = None;
        let replaced = self.disk.files.lock().insert(self.id.clone(), Entry::new(self.stored_bytes));
        self.disk.used_bytes.fetch_sub(replaced.map_or(0, |entry| entry.stored_bytes), Ordering::Relaxed);
        self.disk.file_added.notify_one();
        fs::File::open(&self.disk.config.directory)?.sync_all()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let Some(file) = self.file.take() else { return };
        if let Err(error) = fs::remove_file(&self.path) {
            tracing::warn!(path = %self.path.display(), %error, "failed to delete a temporary file");
        }
        self.disk.used_bytes.fetch_sub(self.stored_bytes, Ordering::Relaxed);
        // Closing the file frees its blocks, which takes too long for a worker thread.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn_blocking(move || drop(file));
        }
    }
}
