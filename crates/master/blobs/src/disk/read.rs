//! Reads and verifies the files on this master's disk.

use super::{Disk, blocking};
use crate::Content;
use crate::format::{self, BLOCK_BYTES};
use barque_proto::blobs::v1::File;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use rustix::io::Errno;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fs, io};

/// Number of blocks that a read has in progress, so that decryption overlaps with sending.
const READ_AHEAD_BLOCKS: usize = 3;

struct Reader {
    disk: Arc<Disk>,
    file: File,
    handle: fs::File,
}

impl Reader {
    fn read_block(&self, block: u64, range: &Range<u64>) -> io::Result<Bytes> {
        let (offset, length) = format::record(&self.file, block);
        let mut record = Vec::with_capacity(length);
        while record.len() < length {
            let position = offset + record.len() as u64;
            if rustix::io::pread(&self.handle, rustix::buffer::spare_capacity(&mut record), position)? == 0 {
                break;
            }
        }
        record.truncate(length);
        let content = format::decode(&self.disk.config.sealer, &self.file, block, record)?;
        let clamp =
            |offset: u64| offset.saturating_sub(block * BLOCK_BYTES).min(content.len() as u64) as usize;
        Ok(content.slice(clamp(range.start)..clamp(range.end)))
    }

    fn stream(self: Arc<Self>, range: Range<u64>) -> Content {
        let blocks = stream::iter(format::blocks(&range)).map(move |block| {
            let reader = Arc::clone(&self);
            let range = range.clone();
            blocking(move || {
                reader
                    .read_block(block, &range)
                    .inspect_err(|error| reader.disk.observe(&reader.file.id, error))
            })
        });
        blocks.buffered(READ_AHEAD_BLOCKS).boxed()
    }
}

impl Disk {
    /// Streams a range of a file, verifying each block. Returns `NotFound` unless there is an intact copy.
    pub(crate) async fn read(self: &Arc<Self>, file: &File, range: Range<u64>) -> io::Result<Content> {
        if range.end > file.size_bytes {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the range exceeds the file"));
        }
        if !self.has_intact(&file.id) {
            return Err(io::Error::new(io::ErrorKind::NotFound, "no intact copy of the file"));
        }
        Ok(self.reader(file).await?.stream(range))
    }

    async fn reader(self: &Arc<Self>, file: &File) -> io::Result<Arc<Reader>> {
        let disk = Arc::clone(self);
        let file = file.clone();
        blocking(move || {
            let handle =
                fs::File::open(disk.path(&file.id)).inspect_err(|error| disk.observe(&file.id, error))?;
            Ok(Arc::new(Reader { disk, file, handle }))
        })
        .await
    }

    /// Marks a file as damaged if `error` concerns the file rather than this process. The file stays until a
    /// repair replaces it, because it may be the last copy.
    fn observe(&self, id: &str, error: &io::Error) {
        let is_damage = matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound)
            || Errno::from_io_error(error) == Some(Errno::IO);
        if is_damage
            && let Some(entry) = self.files.lock().get_mut(id)
            && !std::mem::replace(&mut entry.is_damaged, true)
        {
            tracing::error!(id, %error, "a file of the blob store is damaged");
        }
    }

    /// Verifies a whole file if it is marked as damaged or has not been verified for `interval`, pausing for
    /// `pause` after each block. The modification time records the last verification.
    pub(crate) async fn scrub(
        self: &Arc<Self>,
        file: &File,
        interval: Duration,
        pause: Duration,
    ) -> io::Result<()> {
        let Some(was_damaged) = self.files.lock().get(&file.id).map(|entry| entry.is_damaged) else {
            return Ok(());
        };
        let reader = self.reader(file).await?;
        let is_recent = reader.handle.metadata()?.modified()?.elapsed().is_ok_and(|age| age < interval);
        if is_recent && !was_damaged {
            return Ok(());
        }
        let mut content = Arc::clone(&reader).stream(0..file.size_bytes);
        while content.try_next().await?.is_some() {
            tokio::time::sleep(pause).await;
        }
        if was_damaged && let Some(entry) = self.files.lock().get_mut(&file.id) {
            entry.is_damaged = false;
        }
        blocking(move || reader.handle.set_modified(SystemTime::now())).await
    }
}
