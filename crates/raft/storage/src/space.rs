//! Free disk space, and a reserve that keeps the log writable when the disk fills up.
//!
//! A write that fails because the disk is full has written nothing valid, so it can be retried, unlike a
//! failed sync. The log writer releases the reserve and retries until space is available; the node stalls in
//! the meantime but does not halt.

use raft_engine::env::{DefaultFileSystem, FileSystem, Permission, WriteExt};
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// This size fits a snapshot, which allows log compaction, and many agent reports.
const RESERVE_BYTES_MAX: u64 = 64 << 20;
/// The reserve takes at most this fraction (1/N) of a small disk.
const RESERVE_SHARE: u64 = 16;
/// Delay between attempts to write to a full disk.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Interval between log messages about a full disk.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

static ZEROS: [u8; 4096] = [0; 4096];

/// The capacity and free space of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Bytes available to this process.
    pub free_bytes: u64,
    /// Total capacity in bytes.
    pub total_bytes: u64,
}

/// A file that holds disk space until it is needed.
#[derive(Debug, Clone)]
pub struct Reserve {
    file: PathBuf,
}

impl Reserve {
    /// Returns the reserve of a data directory.
    pub fn for_data_dir(data_dir: &Path) -> Self {
        Self { file: data_dir.join("raft").join("RESERVE") }
    }

    /// Returns the space on the data directory's disk. The reserve does not count as free.
    ///
    /// # Errors
    ///
    /// Returns an error if `statvfs` fails.
    pub fn space(&self) -> io::Result<Space> {
        let dir = self.file.parent().unwrap_or(&self.file);
        let disk = rustix::fs::statvfs(dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Ok(Space { free_bytes: bytes(disk.f_bavail), total_bytes: bytes(disk.f_blocks) })
    }

    /// Allocates the reserve if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be created or allocated.
    pub fn fill(&self) -> io::Result<()> {
        if self.file.exists() {
            return Ok(());
        }
        let size = RESERVE_BYTES_MAX.min(self.space()?.total_bytes / RESERVE_SHARE);
        let file = File::create(&self.file)?;
        let allocated = rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, size);
        allocated.map_err(|error| {
            // Remove the partial reserve so that the next attempt starts over.
            let _ = fs::remove_file(&self.file);
            error.into()
        })
    }

    /// Releases the reserved space. Returns whether there was any.
    pub fn release(&self) -> bool {
        let released = fs::remove_file(&self.file).is_ok();
        if released {
            tracing::error!(file = %self.file.display(), "the disk is full: released the reserved space, free more space now");
        }
        released
    }
}

/// Returns whether an error means that the disk is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::StorageFull
}

/// The host's file system, with a reserve.
pub struct ReservedDisk {
    reserve: Reserve,
}

impl ReservedDisk {
    /// Creates the file system for a data directory.
    #[must_use]
    pub fn for_data_dir(data_dir: &Path) -> Self {
        Self { reserve: Reserve::for_data_dir(data_dir) }
    }
}

impl FileSystem for ReservedDisk {
    type Handle = <DefaultFileSystem as FileSystem>::Handle;
    type Reader = <DefaultFileSystem as FileSystem>::Reader;
    type Writer = RetryingWriter;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<Self::Handle> {
        DefaultFileSystem.create(path)
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<Self::Handle> {
        DefaultFileSystem.open(path, permission)
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        DefaultFileSystem.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        DefaultFileSystem.rename(from, to)
    }

    fn new_reader(&self, handle: Arc<Self::Handle>) -> io::Result<Self::Reader> {
        DefaultFileSystem.new_reader(handle)
    }

    fn new_writer(&self, handle: Arc<Self::Handle>) -> io::Result<RetryingWriter> {
        Ok(RetryingWriter { inner: DefaultFileSystem.new_writer(handle)?, reserve: self.reserve.clone() })
    }
}

/// A writer that waits for space when the disk is full.
pub struct RetryingWriter {
    inner: <DefaultFileSystem as FileSystem>::Writer,
    reserve: Reserve,
}

impl Write for RetryingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut logged_at: Option<Instant> = None;
        loop {
            match self.inner.write(bytes) {
                Err(error) if is_full(&error) => {}
                outcome => return outcome,
            }
            if self.reserve.release() {
                continue;
            }
            if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
                tracing::error!(
                    "the disk is full and its reserve is exhausted: this master is stalled until \
                     space is freed"
                );
                logged_at = Some(Instant::now());
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl Seek for RetryingWriter {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.inner.seek(to)
    }
}

impl WriteExt for RetryingWriter {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.inner.truncate(offset)
    }

    /// Also fills the range with zeros. With unwritten extents, each sync must also update the file's
    /// metadata, which doubles its duration.
    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        self.inner.allocate(offset, size)?;
        let position = self.inner.stream_position()?;
        self.inner.seek(SeekFrom::Start(offset as u64))?;
        // Write one page at a time: the kernel caches a large write as one folio and scans all of it on each
        // sync.
        let filled = (0..size)
            .step_by(ZEROS.len())
            .try_for_each(|at| self.inner.write_all(&ZEROS[..ZEROS.len().min(size - at)]));
        self.inner.seek(SeekFrom::Start(position))?;
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allocate_preserves_contents_and_position() {
        let dir = tempfile::tempdir().unwrap();
        let disk = ReservedDisk::for_data_dir(dir.path());
        let path = dir.path().join("log");
        let mut writer = disk.new_writer(Arc::new(disk.create(&path).unwrap())).unwrap();
        writer.write_all(b"before").unwrap();
        writer.allocate(8, 5000).unwrap();
        writer.write_all(b"after").unwrap();
        assert_eq!(fs::read(path).unwrap(), [b"beforeafter".as_slice(), &[0; 4997]].concat());
    }
}
