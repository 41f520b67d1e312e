//! Room on the disk: how much is left, and a reserve that keeps the log going when there is none.
//!
//! A write that finds no room has written nothing that counts, so it may be tried again, unlike a failed sync. The log's
//! writer lets the reserve go and tries again until there is room: the node stands still meanwhile and does not die.

use raft_engine::env::{DefaultFileSystem, FileSystem, Permission, WriteExt};
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Enough for a snapshot, after which old entries of the log can go, and for many reports of agents.
const RESERVE_BYTES_MAX: u64 = 64 << 20;
/// A small disk is not filled by its own reserve.
const RESERVE_SHARE: u64 = 16;
/// Between two tries to write where there is no room.
const PAUSE: Duration = Duration::from_millis(100);
/// How often that is said.
const SAY_EVERY: Duration = Duration::from_secs(10);

static ZEROS: [u8; 4096] = [0; 4096];

/// What a file system has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Bytes that this process may still write.
    pub free_bytes: u64,
    /// Bytes in all.
    pub total_bytes: u64,
}

/// A file that takes room until the room is needed.
#[derive(Debug, Clone)]
pub struct Reserve {
    file: PathBuf,
}

impl Reserve {
    /// The reserve of a data directory.
    pub fn of(data_dir: &Path) -> Self {
        Self { file: data_dir.join("raft").join("RESERVE") }
    }

    /// What the disk of the data directory has. The reserve does not count as free.
    pub fn space(&self) -> io::Result<Space> {
        let dir = self.file.parent().unwrap_or(&self.file);
        let disk = rustix::fs::statvfs(dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Ok(Space { free_bytes: bytes(disk.f_bavail), total_bytes: bytes(disk.f_blocks) })
    }

    /// Takes the room again, if it was let go.
    pub fn fill(&self) -> io::Result<()> {
        if self.file.exists() {
            return Ok(());
        }
        let size = RESERVE_BYTES_MAX.min(self.space()?.total_bytes / RESERVE_SHARE);
        let file = File::create(&self.file)?;
        let taken = rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, size);
        taken.map_err(|error| {
            // Half a reserve is none: the next try begins anew.
            let _ = fs::remove_file(&self.file);
            error.into()
        })
    }

    /// Lets the room go. Says whether there was any.
    pub fn release(&self) -> bool {
        let released = fs::remove_file(&self.file).is_ok();
        if released {
            tracing::error!(file = %self.file.display(), "the disk is full: the reserve is let go, make room now");
        }
        released
    }
}

/// Whether something was not written for lack of room.
pub(crate) fn is_full(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::StorageFull
}

/// The real disk, with a reserve.
pub struct ReservedDisk {
    reserve: Reserve,
}

impl ReservedDisk {
    /// That under a data directory.
    #[must_use]
    pub fn of(data_dir: &Path) -> Self {
        Self { reserve: Reserve::of(data_dir) }
    }
}

impl FileSystem for ReservedDisk {
    type Handle = <DefaultFileSystem as FileSystem>::Handle;
    type Reader = <DefaultFileSystem as FileSystem>::Reader;
    type Writer = PatientWriter;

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

    fn new_writer(&self, handle: Arc<Self::Handle>) -> io::Result<PatientWriter> {
        Ok(PatientWriter { real: DefaultFileSystem.new_writer(handle)?, reserve: self.reserve.clone() })
    }
}

/// Writes, and where there is no room waits for it.
pub struct PatientWriter {
    real: <DefaultFileSystem as FileSystem>::Writer,
    reserve: Reserve,
}

impl Write for PatientWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut said_at: Option<Instant> = None;
        loop {
            match self.real.write(bytes) {
                Err(error) if is_full(&error) => {}
                outcome => return outcome,
            }
            if self.reserve.release() {
                continue;
            }
            if said_at.is_none_or(|at| at.elapsed() >= SAY_EVERY) {
                tracing::error!(
                    "the disk is full and so is its reserve: this master stands still until there is room"
                );
                said_at = Some(Instant::now());
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.real.flush()
    }
}

impl Seek for PatientWriter {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.real.seek(to)
    }
}

impl WriteExt for PatientWriter {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.real.truncate(offset)
    }

    /// Fills the room with zeros, too. Where it is only promised, each sync also has to write down that some more of it is used, which
    /// takes as long again.
    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        self.real.allocate(offset, size)?;
        let position = self.real.stream_position()?;
        self.real.seek(SeekFrom::Start(offset as u64))?;
        // Page by page: what is written at once the kernel keeps as one piece, and goes through all of it at each sync.
        let filled = (0..size)
            .step_by(ZEROS.len())
            .try_for_each(|at| self.real.write_all(&ZEROS[..ZEROS.len().min(size - at)]));
        self.real.seek(SeekFrom::Start(position))?;
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_that_is_allocated_changes_nothing_of_what_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, path) = (ReservedDisk::of(dir.path()), dir.path().join("log"));
        let mut writer = disk.new_writer(Arc::new(disk.create(&path).unwrap())).unwrap();
        writer.write_all(b"before").unwrap();
        writer.allocate(8, 5000).unwrap();
        writer.write_all(b"after").unwrap();
        assert_eq!(fs::read(path).unwrap(), [b"beforeafter".as_slice(), &[0; 4997]].concat());
    }
}
