//! The disk of a simulated machine: real files that lose unsynced data on power loss.
//!
//! Each 512-byte sector written since the last sync survives or is lost independently, so records can be torn
//! or have holes. Creating, removing and truncating files is immediately durable. Snapshots bypass this disk;
//! see `snapshots`.
//!
//! The disk can also be slow or full, or fail a read, write or sync. Writes to a full disk block, as they do
//! in `storage`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_storage::{FileSystem, Handle, Permission, WriteExt};
use parking_lot::{Mutex, MutexGuard};

use crate::{system, workers};
use barque_rng::Random;

const SECTOR_BYTES: u64 = 512;
/// Error message for operations after a power loss.
pub(crate) const NO_POWER: &str = "the disk has no power";
/// Error message of a failed sync, after which data may be lost.
pub(crate) const NOT_SYNCED: &str = "the disk failed to sync";
const NOT_WRITTEN: &str = "the disk failed to write";
const NOT_READ: &str = "the disk failed to read";
/// Retry backoff for writes to a full disk.
const FULL_RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// A disk operation that can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Read,
    Write,
    Sync,
}

impl Operation {
    /// Returns the error message for a failure of this operation.
    const fn failure(self) -> &'static str {
        match self {
            Self::Read => NOT_READ,
            Self::Write => NOT_WRITTEN,
            Self::Sync => NOT_SYNCED,
        }
    }
}

/// A simulated disk, which outlives the processes that use it. Clones share the same disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Disk(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    has_power: bool,
    /// Incremented when a process ends. Files opened in an earlier generation no longer change the disk.
    generation: u64,
    /// Number of writes and syncs after which the power fails.
    fails_after: Option<u64>,
    /// Kind of the next operation that fails.
    fails_next: Option<Operation>,
    /// The failures reported to the current process, which must halt. There can be several, because raft-engine
    /// syncs after a failed write before it returns the error.
    failures: Vec<&'static str>,
    is_full: bool,
    /// Maximum latency of a sync.
    latency_ms_max: u64,
    unsynced: BTreeMap<PathBuf, Unsynced>,
}

/// A file's length and overwritten sectors as of its last sync.
#[derive(Debug)]
struct Unsynced {
    length: u64,
    sectors: BTreeMap<u64, Vec<u8>>,
}

impl Disk {
    /// Powers the disk on for a new process.
    pub(crate) fn switch_on(&self) {
        let mut state = self.0.lock();
        state.has_power = true;
        state.failures.clear();
        state.fails_after = None;
        state.fails_next = None;
    }

    /// Clears all active and scheduled faults.
    pub(crate) fn repair(&self) {
        let mut state = self.0.lock();
        (state.fails_after, state.fails_next, state.is_full, state.latency_ms_max) = (None, None, false, 0);
    }

    pub(crate) fn set_full(&self, is_full: bool) {
        self.0.lock().is_full = is_full;
    }

    /// Sets the maximum latency of a sync.
    pub(crate) fn set_latency(&self, ms_max: u64) {
        self.0.lock().latency_ms_max = ms_max;
    }

    /// Makes the next operation of this kind fail.
    pub(crate) fn fail_next(&self, operation: Operation) {
        self.0.lock().fails_next = Some(operation);
    }

    /// Returns the failures that were reported to the current process.
    pub(crate) fn failures(&self) -> Vec<&'static str> {
        self.0.lock().failures.clone()
    }

    /// Schedules a power loss after `operations` more writes and syncs.
    pub(crate) fn fail_after(&self, operations: u64) {
        self.0.lock().fails_after = Some(operations);
    }

    pub(crate) fn has_power(&self) -> bool {
        self.0.lock().has_power
    }

    /// Invalidates the open files of a killed process. Its writes are kept.
    pub(crate) fn close_files(&self) {
        self.0.lock().generation += 1;
    }

    /// Cuts the power and returns the number of unsynced bytes that were lost.
    ///
    /// # Errors
    ///
    /// Returns an error if the real disk fails.
    pub(crate) fn switch_off(&self, random: &mut Random) -> io::Result<u64> {
        let mut state = self.0.lock();
        state.has_power = false;
        state.generation += 1;
        // Lose nothing, about half, or everything.
        let lost_permille = random.pick(&[0, 500, 1000]).unwrap_or_default();
        let mut lost = 0;
        for (path, unsynced) in std::mem::take(&mut state.unsynced) {
            let file = File::options().write(true).open(path)?;
            let length = if random.chance(lost_permille) { unsynced.length } else { file.metadata()?.len() };
            for (sector, before) in unsynced.sectors {
                if random.chance(lost_permille) {
                    file.write_all_at(&before, sector * SECTOR_BYTES)?;
                    lost += SECTOR_BYTES;
                }
            }
            file.set_len(length)?;
        }
        Ok(lost)
    }

    fn open_file(&self, path: &Path, file: File) -> io::Result<OpenFile> {
        let state = self.powered()?;
        Ok(OpenFile { disk: self.clone(), generation: state.generation, path: path.to_owned(), file })
    }

    fn powered(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.0.lock();
        if state.has_power { Ok(state) } else { Err(no_power()) }
    }
}

fn no_power() -> io::Error {
    io::Error::other(NO_POWER)
}

impl State {
    /// Counts an operation, and fails it if the scheduled power loss is due.
    fn count_operation(&mut self) -> io::Result<()> {
        match &mut self.fails_after {
            Some(0) => {
                self.has_power = false;
                return Err(no_power());
            }
            Some(remaining) => *remaining -= 1,
            None => {}
        }
        Ok(())
    }

    /// Returns an error if a failure is scheduled for this kind of operation.
    fn check_failure(&mut self, operation: Operation) -> io::Result<()> {
        if self.fails_next.take_if(|next| *next == operation).is_none() {
            return Ok(());
        }
        self.failures.push(operation.failure());
        Err(io::Error::other(operation.failure()))
    }

    /// Saves the sectors that a write is about to overwrite.
    fn save_sectors(&mut self, path: &Path, file: &File, written: Range<u64>) -> io::Result<()> {
        let length = file.metadata()?.len();
        let new = || Unsynced { length, sectors: BTreeMap::new() };
        let unsynced = self.unsynced.entry(path.to_owned()).or_insert_with(new);
        for sector in written.start / SECTOR_BYTES..written.end.div_ceil(SECTOR_BYTES) {
            if let Entry::Vacant(vacant) = unsynced.sectors.entry(sector) {
                let mut before = Vec::new();
                let mut reader = OffsetReader { file, offset: sector * SECTOR_BYTES }.take(SECTOR_BYTES);
                reader.read_to_end(&mut before)?;
                before.resize(SECTOR_BYTES as usize, 0);
                vacant.insert(before);
            }
        }
        Ok(())
    }
}

struct OffsetReader<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for OffsetReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

impl FileSystem for Disk {
    type Handle = OpenFile;
    type Reader = Cursor;
    type Writer = Cursor;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<OpenFile> {
        let path = path.as_ref();
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        self.open_file(path, file)
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<OpenFile> {
        let path = path.as_ref();
        let file = File::options().read(true).write(permission == Permission::ReadWrite).open(path)?;
        self.open_file(path, file)
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        let mut state = self.powered()?;
        state.unsynced.remove(path.as_ref());
        std::fs::remove_file(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        let mut state = self.powered()?;
        if let Some(unsynced) = state.unsynced.remove(from.as_ref()) {
            state.unsynced.insert(to.as_ref().to_owned(), unsynced);
        }
        std::fs::rename(from, to)
    }

    fn new_reader(&self, handle: Arc<OpenFile>) -> io::Result<Cursor> {
        Ok(Cursor { file: handle, offset: 0 })
    }

    fn new_writer(&self, handle: Arc<OpenFile>) -> io::Result<Cursor> {
        Ok(Cursor { file: handle, offset: 0 })
    }
}

/// An open file.
#[derive(Debug)]
pub(crate) struct OpenFile {
    disk: Disk,
    generation: u64,
    path: PathBuf,
    file: File,
}

impl OpenFile {
    /// Applies `change` to the file. Does nothing if the process that opened the file has since ended.
    fn change(&self, change: impl FnOnce(&mut State) -> io::Result<()>) -> io::Result<()> {
        let mut state = self.disk.0.lock();
        if state.generation != self.generation {
            return Ok(());
        }
        if !state.has_power {
            return Err(no_power());
        }
        change(&mut state)
    }

    /// Returns an error if a read failure is scheduled.
    fn check_read_failure(&self) -> io::Result<()> {
        let mut state = self.disk.0.lock();
        if state.generation == self.generation { state.check_failure(Operation::Read) } else { Ok(()) }
    }

    /// Simulates the latency of a sync.
    fn wait(&self) {
        let latency_ms = system::below(self.disk.0.lock().latency_ms_max + 1);
        if latency_ms > 0 {
            workers::pause(Duration::from_millis(latency_ms));
        }
    }

    fn wait_for_space(&self) {
        let is_full = || {
            let state = self.disk.0.lock();
            state.is_full && state.has_power && state.generation == self.generation
        };
        while is_full() && workers::pause(FULL_RETRY_BACKOFF) {}
    }
}

impl Handle for OpenFile {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        self.change(|_| self.file.set_len(offset as u64))
    }

    fn file_size(&self) -> io::Result<usize> {
        usize::try_from(self.file.metadata()?.len()).map_err(io::Error::other)
    }

    fn sync(&self) -> io::Result<()> {
        self.wait();
        self.change(|state| {
            state.count_operation()?;
            let unsynced = state.unsynced.remove(&self.path);
            let Err(failure) = state.check_failure(Operation::Sync) else { return Ok(()) };
            // Like Linux, drop the dirty pages that failed to write. Some data persists, and the next sync
            // would succeed.
            for (sector, before) in unsynced.into_iter().flat_map(|unsynced| unsynced.sectors) {
                if system::below(2) == 0 {
                    self.file.write_all_at(&before, sector * SECTOR_BYTES)?;
                }
            }
            Err(failure)
        })
    }
}

/// A position in an open file.
#[derive(Debug)]
pub(crate) struct Cursor {
    file: Arc<OpenFile>,
    offset: u64,
}

impl Read for Cursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.check_read_failure()?;
        let count = self.file.file.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

impl Write for Cursor {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.wait_for_space();
        let OpenFile { path, file, .. } = self.file.as_ref();
        let end = self.offset + bytes.len() as u64;
        self.file.change(|state| {
            state.save_sectors(path, file, self.offset..end)?;
            if let Err(failure) = state.check_failure(Operation::Write) {
                // Part of the data may have been written.
                let written = usize::try_from(system::below(bytes.len() as u64)).unwrap_or_default();
                file.write_all_at(&bytes[..written], self.offset)?;
                return Err(failure);
            }
            file.write_all_at(bytes, self.offset)?;
            state.count_operation()
        })?;
        self.offset = end;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Cursor {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let (from, delta) = match to {
            SeekFrom::Start(offset) => (offset, 0),
            SeekFrom::Current(delta) => (self.offset, delta),
            SeekFrom::End(delta) => (self.file.file.metadata()?.len(), delta),
        };
        self.offset = from.checked_add_signed(delta).ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.offset)
    }
}

impl WriteExt for Cursor {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        Handle::truncate(self.file.as_ref(), offset)?;
        self.offset = offset as u64;
        Ok(())
    }

    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        let file = &self.file.file;
        let end = (offset + size) as u64;
        self.file.change(|_| if file.metadata()?.len() < end { file.set_len(end) } else { Ok(()) })
    }
}
