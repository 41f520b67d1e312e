//! Transient disk failures. A failed sync must halt the node without a retry, and a failed read must not lose
//! data.

use crate::fixture::{append, config, contents, entry, open};
use barque_storage::{DefaultFileSystem, FileSystem, Handle, Permission, Storage};
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use tempfile::TempDir;

type Disk = DefaultFileSystem;

/// The real file system, with injectable sync and read failures.
#[derive(Default)]
struct FailingDisk {
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    fail_next_sync: AtomicBool,
    syncs: AtomicU32,
    /// Number of the read that fails, starting at 1.
    fail_read: AtomicU32,
    reads: AtomicU32,
}

struct FailingReader {
    inner: <Disk as FileSystem>::Reader,
    state: Arc<State>,
}

impl Read for FailingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let number = self.state.reads.fetch_add(1, Ordering::Relaxed) + 1;
        if number == self.state.fail_read.load(Ordering::Relaxed) {
            return Err(io::Error::other("the disk failed to read"));
        }
        self.inner.read(buffer)
    }
}

impl Seek for FailingReader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.inner.seek(to)
    }
}

struct FailingHandle {
    inner: Arc<<Disk as FileSystem>::Handle>,
    state: Arc<State>,
}

impl FailingDisk {
    fn wrap(&self, inner: <Disk as FileSystem>::Handle) -> FailingHandle {
        FailingHandle { inner: Arc::new(inner), state: Arc::clone(&self.state) }
    }
}

impl Handle for FailingHandle {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        Handle::truncate(self.inner.as_ref(), offset)
    }

    fn file_size(&self) -> io::Result<usize> {
        Handle::file_size(self.inner.as_ref())
    }

    fn sync(&self) -> io::Result<()> {
        self.state.syncs.fetch_add(1, Ordering::Relaxed);
        if self.state.fail_next_sync.swap(false, Ordering::Relaxed) {
            return Err(io::Error::other("the disk lost power"));
        }
        Handle::sync(self.inner.as_ref())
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
        let inner = DefaultFileSystem.new_reader(Arc::clone(&handle.inner))?;
        Ok(FailingReader { inner, state: Arc::clone(&self.state) })
    }

    fn new_writer(&self, handle: Arc<FailingHandle>) -> io::Result<Self::Writer> {
        DefaultFileSystem.new_writer(Arc::clone(&handle.inner))
    }
}

#[tokio::test]
async fn failed_sync_is_not_acknowledged_or_retried() {
    let dir = TempDir::new().expect("a temporary directory");
    let disk = FailingDisk::default();
    let state = Arc::clone(&disk.state);
    let mut storage = Storage::open_on(&config(dir.path()), Arc::new(disk)).expect("a new directory opens");
    storage.log.blocking_append([entry(1, 0)]).await.expect("the append succeeds on a healthy disk");
    assert_eq!(storage.log.fatal(), None);

    state.fail_next_sync.store(true, Ordering::Relaxed);
    storage.log.blocking_append([entry(1, 1)]).await.expect_err("the append should not be acknowledged");
    let fatal = storage.log.fatal().expect("the fatal error is recorded");
    assert!(fatal.reason.contains("the disk lost power"), "{fatal}");

    let syncs = state.syncs.load(Ordering::Relaxed);
    storage
        .log
        .blocking_append([entry(1, 2)])
        .await
        .expect_err("the log should stay failed after the disk recovers");
    storage
        .log
        .save_vote(&barque_storage::types::Vote::new(9, 1))
        .await
        .expect_err("saving a vote should fail too");
    drop(storage);
    assert_eq!(state.syncs.load(Ordering::Relaxed), syncs, "closing should not sync again");
}

#[tokio::test]
async fn batch_needs_one_sync() {
    let dir = TempDir::new().expect("a temporary directory");
    let disk = FailingDisk::default();
    let state = Arc::clone(&disk.state);
    let mut storage = Storage::open_on(&config(dir.path()), Arc::new(disk)).expect("a new directory opens");
    let before = state.syncs.load(Ordering::Relaxed);
    let entries: Vec<_> = (0..100).map(|index| entry(1, index)).collect();
    storage.log.blocking_append(entries).await.expect("the append succeeds on a healthy disk");
    assert_eq!(state.syncs.load(Ordering::Relaxed) - before, 1);
}

#[tokio::test]
async fn transient_read_error_does_not_truncate_log() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    append(&mut storage, 1, 0..5).await;
    drop(storage);
    for number in 1.. {
        let disk = FailingDisk::default();
        let state = Arc::clone(&disk.state);
        state.fail_read.store(number, Ordering::Relaxed);
        let is_open = Storage::open_on(&config(dir.path()), Arc::new(disk)).is_ok();
        let mut storage = open(dir.path()).expect("the directory opens on a healthy disk");
        assert_eq!(contents(&mut storage).await.len(), 5, "after a failure of read {number}");
        if state.reads.load(Ordering::Relaxed) < number {
            assert!(is_open && number > 5, "every read should have been failed once");
            break;
        }
    }
}
