//! A disk that fails once. After a sync the node must stop for good, and must not try again; after a read nothing may be gone.

use crate::fixture::{append, config, contents, entry, open};
use barque_storage::{DefaultFileSystem, FileSystem, Handle, Permission, Storage};
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use tempfile::TempDir;

type Disk = DefaultFileSystem;

/// The real disk, until it is told to fail the next sync.
#[derive(Default)]
struct FailingDisk {
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    fail_next_sync: AtomicBool,
    syncs: AtomicU32,
    /// Which read fails, counted from 1.
    fail_read: AtomicU32,
    reads: AtomicU32,
}

struct FailingReader {
    real: <Disk as FileSystem>::Reader,
    state: Arc<State>,
}

impl Read for FailingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let number = self.state.reads.fetch_add(1, Ordering::Relaxed) + 1;
        if number == self.state.fail_read.load(Ordering::Relaxed) {
            return Err(io::Error::other("the disk cannot read"));
        }
        self.real.read(buffer)
    }
}

impl Seek for FailingReader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.real.seek(to)
    }
}

struct FailingHandle {
    real: Arc<<Disk as FileSystem>::Handle>,
    state: Arc<State>,
}

impl FailingDisk {
    fn wrap(&self, real: <Disk as FileSystem>::Handle) -> FailingHandle {
        FailingHandle { real: Arc::new(real), state: Arc::clone(&self.state) }
    }
}

impl Handle for FailingHandle {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        Handle::truncate(self.real.as_ref(), offset)
    }

    fn file_size(&self) -> io::Result<usize> {
        Handle::file_size(self.real.as_ref())
    }

    fn sync(&self) -> io::Result<()> {
        self.state.syncs.fetch_add(1, Ordering::Relaxed);
        if self.state.fail_next_sync.swap(false, Ordering::Relaxed) {
            return Err(io::Error::other("the disk lost power"));
        }
        Handle::sync(self.real.as_ref())
    }
}

impl FileSystem for FailingDisk {
    type Handle = FailingHandle;
    type Reader = FailingReader;
    type Writer = <Disk as FileSystem>::Writer;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<FailingHandle> {
        Ok(self.wrap(DefaultFileSystem.create(path)?))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<FailingHandle> {
        Ok(self.wrap(DefaultFileSystem.open(path, permission)?))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        DefaultFileSystem.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        DefaultFileSystem.rename(from, to)
    }

    fn new_reader(&self, handle: Arc<FailingHandle>) -> io::Result<Self::Reader> {
        let real = DefaultFileSystem.new_reader(Arc::clone(&handle.real))?;
        Ok(FailingReader { real, state: Arc::clone(&self.state) })
    }

    fn new_writer(&self, handle: Arc<FailingHandle>) -> io::Result<Self::Writer> {
        DefaultFileSystem.new_writer(Arc::clone(&handle.real))
    }
}

#[tokio::test]
async fn a_failed_sync_acknowledges_nothing_and_is_never_retried() {
    let dir = TempDir::new().expect("a temporary directory");
    let disk = FailingDisk::default();
    let state = Arc::clone(&disk.state);
    let mut storage = Storage::open_on(&config(dir.path()), Arc::new(disk)).expect("a new directory opens");
    storage.log.blocking_append([entry(1, 0)]).await.expect("the disk is well");
    assert_eq!(storage.log.fatal(), None);

    state.fail_next_sync.store(true, Ordering::Relaxed);
    storage.log.blocking_append([entry(1, 1)]).await.expect_err("nothing is acknowledged");
    let fatal = storage.log.fatal().expect("the reason is kept");
    assert!(fatal.reason.contains("the disk lost power"), "{fatal}");

    let syncs = state.syncs.load(Ordering::Relaxed);
    storage.log.blocking_append([entry(1, 2)]).await.expect_err("the disk is well again, the log is not");
    storage.log.save_vote(&barque_storage::types::Vote::new(9, 1)).await.expect_err("no vote either");
    drop(storage);
    assert_eq!(state.syncs.load(Ordering::Relaxed), syncs, "not even closing syncs again");
}

#[tokio::test]
async fn one_sync_serves_all_that_gathered() {
    let dir = TempDir::new().expect("a temporary directory");
    let disk = FailingDisk::default();
    let state = Arc::clone(&disk.state);
    let mut storage = Storage::open_on(&config(dir.path()), Arc::new(disk)).expect("a new directory opens");
    let before = state.syncs.load(Ordering::Relaxed);
    let entries: Vec<_> = (0..100).map(|index| entry(1, index)).collect();
    storage.log.blocking_append(entries).await.expect("the disk is well");
    assert_eq!(state.syncs.load(Ordering::Relaxed) - before, 1);
}

#[tokio::test]
async fn what_cannot_be_read_for_a_moment_is_not_cut_off() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    append(&mut storage, 1, 0..5).await;
    drop(storage);
    for number in 1.. {
        let disk = FailingDisk::default();
        let state = Arc::clone(&disk.state);
        state.fail_read.store(number, Ordering::Relaxed);
        let is_open = Storage::open_on(&config(dir.path()), Arc::new(disk)).is_ok();
        let mut storage = open(dir.path()).expect("the disk is well again");
        assert_eq!(contents(&mut storage).await.len(), 5, "read {number} has failed");
        if state.reads.load(Ordering::Relaxed) < number {
            assert!(is_open && number > 5, "all reads have failed in turn");
            break;
        }
    }
}
