//! The disk of a simulated machine: real files that lose, with the power, what was not synced.
//!
//! Each 512 bytes that were written since the last sync are there afterwards or are not, for themselves: records are torn, and holes
//! may be in them. New names, removed ones and shorter files are there at once. Snapshots are written past this disk: see `snapshots`.
//!
//! It may also be slow, full, or fail to read, write or sync. Whoever writes to a full disk waits, as with `storage`'s own.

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
/// What an operation is told that came too late.
pub(crate) const NO_POWER: &str = "the disk has no power";
/// What somebody is told whose data may be lost.
pub(crate) const NOT_SYNCED: &str = "the disk has lost what it should sync";
const NOT_WRITTEN: &str = "the disk cannot write";
const NOT_READ: &str = "the disk cannot read";
/// Between two tries to write where there is no room.
const FULL_PAUSE: Duration = Duration::from_millis(100);

/// What a disk may fail to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Read,
    Write,
    Sync,
}

impl Operation {
    /// What somebody is told for whom it failed.
    const fn failure(self) -> &'static str {
        match self {
            Self::Read => NOT_READ,
            Self::Write => NOT_WRITTEN,
            Self::Sync => NOT_SYNCED,
        }
    }
}

/// A disk. It outlives the programs that use it; clones are the same disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Disk(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    has_power: bool,
    /// Counts the programs that used it. Files that an earlier one opened reach nothing any more.
    users: u64,
    /// So many writes and syncs, and the power fails.
    fails_after: Option<u64>,
    /// The next operation of this kind fails.
    fails_next: Option<Operation>,
    /// What the program that uses it was told last when something failed: it must not go on.
    failure: Option<&'static str>,
    is_full: bool,
    /// The longest that a sync takes.
    latency_ms_max: u64,
    unsynced: BTreeMap<PathBuf, Unsynced>,
}

/// What a file was at its last sync, where it has changed since.
#[derive(Debug)]
struct Unsynced {
    length: u64,
    sectors: BTreeMap<u64, Vec<u8>>,
}

impl Disk {
    /// A program begins to use it.
    pub(crate) fn switch_on(&self) {
        let mut state = self.0.lock();
        state.has_power = true;
        state.failure = None;
        state.fails_after = None;
        state.fails_next = None;
    }

    /// Is well from now on, and nothing is about to happen to it.
    pub(crate) fn mend(&self) {
        let mut state = self.0.lock();
        (state.fails_after, state.fails_next, state.is_full, state.latency_ms_max) = (None, None, false, 0);
    }

    pub(crate) fn set_full(&self, is_full: bool) {
        self.0.lock().is_full = is_full;
    }

    /// Lets a sync take up to so long.
    pub(crate) fn set_latency(&self, ms_max: u64) {
        self.0.lock().latency_ms_max = ms_max;
    }

    /// Lets the next operation of this kind fail.
    pub(crate) fn fail_next(&self, operation: Operation) {
        self.0.lock().fails_next = Some(operation);
    }

    /// What has failed under the program that uses it, as that was told.
    pub(crate) fn failure(&self) -> Option<&'static str> {
        self.0.lock().failure
    }

    /// Lets the power fail in the middle of the work: after so many writes and syncs.
    pub(crate) fn fail_after(&self, operations: u64) {
        self.0.lock().fails_after = Some(operations);
    }

    pub(crate) fn has_power(&self) -> bool {
        self.0.lock().has_power
    }

    /// The program that uses it is gone. What it wrote is not.
    pub(crate) fn close_files(&self) {
        self.0.lock().users += 1;
    }

    /// The power is gone. Answers with how much of what was not synced is too, in bytes.
    ///
    /// # Errors
    /// If the real disk fails.
    pub(crate) fn switch_off(&self, random: &mut Random) -> io::Result<u64> {
        let mut state = self.0.lock();
        state.has_power = false;
        state.users += 1;
        // All, nothing, or anything between.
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
        Ok(OpenFile { disk: self.clone(), users: state.users, path: path.to_owned(), file })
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
    /// Counts an operation. It is the last one if the power fails now.
    fn operate(&mut self) -> io::Result<()> {
        match &mut self.fails_after {
            Some(0) => {
                self.has_power = false;
                return Err(no_power());
            }
            Some(left) => *left -= 1,
            None => {}
        }
        Ok(())
    }

    /// Whether an operation of this kind fails now.
    fn fails(&mut self, operation: Operation) -> io::Result<()> {
        if self.fails_next.take_if(|next| *next == operation).is_none() {
            return Ok(());
        }
        // A program ends with the first.
        self.failure.get_or_insert(operation.failure());
        Err(io::Error::other(operation.failure()))
    }

    /// Remembers what is written over.
    fn remember(&mut self, path: &Path, file: &File, written: Range<u64>) -> io::Result<()> {
        let length = file.metadata()?.len();
        let new = || Unsynced { length, sectors: BTreeMap::new() };
        let unsynced = self.unsynced.entry(path.to_owned()).or_insert_with(new);
        for sector in written.start / SECTOR_BYTES..written.end.div_ceil(SECTOR_BYTES) {
            if let Entry::Vacant(vacant) = unsynced.sectors.entry(sector) {
                let mut before = Vec::new();
                let mut reader = At { file, offset: sector * SECTOR_BYTES }.take(SECTOR_BYTES);
                reader.read_to_end(&mut before)?;
                before.resize(SECTOR_BYTES as usize, 0);
                vacant.insert(before);
            }
        }
        Ok(())
    }
}

struct At<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for At<'_> {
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
    users: u64,
    path: PathBuf,
    file: File,
}

impl OpenFile {
    /// Does something to the file, unless the power failed since it was opened: then nothing is done, and nobody is there to
    /// hear of it.
    fn change(&self, change: impl FnOnce(&mut State) -> io::Result<()>) -> io::Result<()> {
        let mut state = self.disk.0.lock();
        if state.users != self.users {
            return Ok(());
        }
        if !state.has_power {
            return Err(no_power());
        }
        change(&mut state)
    }

    /// Fails if the disk cannot read just now.
    fn fail_to_read(&self) -> io::Result<()> {
        let mut state = self.disk.0.lock();
        if state.users == self.users { state.fails(Operation::Read) } else { Ok(()) }
    }

    /// The disk takes its time.
    fn wait(&self) {
        let latency_ms = system::below(self.disk.0.lock().latency_ms_max + 1);
        if latency_ms > 0 {
            workers::pause(Duration::from_millis(latency_ms));
        }
    }

    fn wait_for_room(&self) {
        let is_full = || {
            let state = self.disk.0.lock();
            state.is_full && state.has_power && state.users == self.users
        };
        while is_full() && workers::pause(FULL_PAUSE) {}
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
            state.operate()?;
            let unsynced = state.unsynced.remove(&self.path);
            let Err(failure) = state.fails(Operation::Sync) else { return Ok(()) };
            // The kernel forgets what it could not write: some of it is there, and the next sync would succeed.
            for (sector, before) in unsynced.into_iter().flat_map(|unsynced| unsynced.sectors) {
                if system::below(2) == 0 {
                    self.file.write_all_at(&before, sector * SECTOR_BYTES)?;
                }
            }
            Err(failure)
        })
    }
}

/// A place in an open file.
#[derive(Debug)]
pub(crate) struct Cursor {
    file: Arc<OpenFile>,
    offset: u64,
}

impl Read for Cursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.fail_to_read()?;
        let count = self.file.file.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

impl Write for Cursor {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.wait_for_room();
        let OpenFile { path, file, .. } = self.file.as_ref();
        let end = self.offset + bytes.len() as u64;
        self.file.change(|state| {
            state.remember(path, file, self.offset..end)?;
            if let Err(failure) = state.fails(Operation::Write) {
                // Some of it may be there.
                let written = usize::try_from(system::below(bytes.len() as u64)).unwrap_or_default();
                file.write_all_at(&bytes[..written], self.offset)?;
                return Err(failure);
            }
            file.write_all_at(bytes, self.offset)?;
            state.operate()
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
        let (from, by) = match to {
            SeekFrom::Start(offset) => (offset, 0),
            SeekFrom::Current(by) => (self.offset, by),
            SeekFrom::End(by) => (self.file.file.metadata()?.len(), by),
        };
        self.offset = from.checked_add_signed(by).ok_or(io::ErrorKind::InvalidInput)?;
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
        let (file, end) = (&self.file.file, (offset + size) as u64);
        self.file.change(|_| if file.metadata()?.len() < end { file.set_len(end) } else { Ok(()) })
    }
}
