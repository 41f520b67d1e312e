//! The on-disk checkpoint store.
//!
//! A single thread writes all changes. Requests that arrive during a sync are batched into the next one, so
//! many concurrent task changes cost one fdatasync.
//!
//! A full disk neither stops nor blocks the agent. Changes stay in memory and are written as soon as there is
//! space. Reserved space lets an agent start on a full disk, which matters because the agent is what frees
//! space.

use super::reserve;
use super::store::Records;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// This size fits a few hundred tasks of a few kilobytes each.
const CACHE_BYTES: u64 = 8 * 1024 * 1024;
/// Delay between write attempts while the disk is full.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A sync request, with a responder if the caller waits for the result.
type SyncRequest = Option<oneshot::Sender<Result<(), Arc<io::Error>>>>;

pub(super) struct Disk {
    cache: Arc<Mutex<Cache>>,
    syncs: mpsc::Sender<SyncRequest>,
}

/// The in-memory copy of all records.
struct Cache {
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Keys that have not been written to disk yet.
    dirty: BTreeSet<Vec<u8>>,
    /// The time of the next write attempt, set while the disk is full.
    retry_at: Option<Instant>,
}

impl Disk {
    /// Opens or creates the store. Waits a few seconds if another process holds its lock.
    pub(super) async fn open(dir: PathBuf) -> io::Result<Self> {
        let opening = tokio::task::spawn_blocking(move || {
            let records = match barque_records::Records::open(&dir, CACHE_BYTES) {
                Err(error) if reserve::is_disk_full(&error) && reserve::release(&dir) => {
                    barque_records::Records::open(&dir, CACHE_BYTES)?
                }
                opened => opened?,
            };
            let cache = records.first::<&[u8]>(.., usize::MAX)?.into_iter().collect();
            Ok::<_, io::Error>((dir, records, cache))
        });
        let (dir, records, cache) = opening.await.map_err(io::Error::other)??;
        let cache = Arc::new(Mutex::new(Cache { records: cache, dirty: BTreeSet::new(), retry_at: None }));
        let (syncs, requests) = mpsc::channel();
        let writer =
            Writer { dir, records: Some(records), cache: Arc::clone(&cache), has_reserved_space: false };
        std::thread::Builder::new()
            .name("agent-checkpoint".to_owned())
            .spawn(move || writer.run(&requests))?;
        Ok(Self { cache, syncs })
    }

    fn request_sync(&self, request: SyncRequest) -> io::Result<()> {
        self.syncs.send(request).map_err(|_| io::Error::other("an earlier checkpoint write failed"))
    }
}

#[async_trait::async_trait]
impl Records for Disk {
    fn put(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> io::Result<()> {
        {
            let mut cache = self.cache.lock();
            cache.dirty.insert(key.clone());
            match value {
                Some(value) => drop(cache.records.insert(key, value)),
                None => drop(cache.records.remove(&key)),
            }
        }
        self.request_sync(None)
    }

    fn all(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(self.cache.lock().records.iter().map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    async fn sync(&self) -> io::Result<()> {
        let (done, wait) = oneshot::channel();
        self.request_sync(Some(done))?;
        wait.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    fn is_full(&self) -> bool {
        self.cache.lock().retry_at.is_some()
    }
}

/// The state of the writer thread.
struct Writer {
    dir: PathBuf,
    /// `None` after the disk was full, because sled rejects all writes until it is reopened.
    records: Option<barque_records::Records>,
    cache: Arc<Mutex<Cache>>,
    /// Whether space has been reserved for the next start.
    has_reserved_space: bool,
}

impl Writer {
    /// Serves all pending requests with one sync, until the store is dropped. A failed sync is reported and
    /// never retried.
    fn run(mut self, requests: &mpsc::Receiver<SyncRequest>) {
        loop {
            let timeout = if self.cache.lock().retry_at.is_some() { RETRY_INTERVAL } else { Duration::MAX };
            let first = match requests.recv_timeout(timeout) {
                Ok(pending) => pending,
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => {
                    // Make a final attempt to write any pending changes.
                    let _ = self.write();
                    return;
                }
            };
            let pending: Vec<SyncRequest> = std::iter::once(first).chain(requests.try_iter()).collect();
            let outcome = self.write_unless_full().map_err(Arc::new);
            for responder in pending.into_iter().flatten() {
                // The caller may have stopped waiting.
                let _ = responder.send(outcome.clone());
            }
            if let Err(error) = outcome {
                tracing::error!(%error, "failed to write the checkpoint");
                return;
            }
        }
    }

    fn write_unless_full(&mut self) -> io::Result<()> {
        let retry_at = self.cache.lock().retry_at;
        if retry_at.is_some_and(|at| Instant::now() < at) {
            return Ok(());
        }
        match self.write() {
            // `WouldBlock` means that the failed sled instance still holds the file lock.
            Err(error) if reserve::is_disk_full(&error) || error.kind() == io::ErrorKind::WouldBlock => {
                if retry_at.is_none() {
                    let dir = self.dir.display();
                    tracing::error!(%dir, "the disk is full: task state is kept in memory only; free some space now");
                }
                self.records = None;
                self.cache.lock().retry_at = Some(Instant::now() + RETRY_INTERVAL);
                Ok(())
            }
            Ok(()) => {
                if self.cache.lock().retry_at.take().is_some() {
                    tracing::info!("disk space is available again; the checkpoint has been written");
                }
                Ok(())
            }
            failed => failed,
        }
    }

    /// Writes and syncs all pending changes.
    fn write(&mut self) -> io::Result<()> {
        let records = match self.records.take() {
            Some(records) => records,
            None => barque_records::Records::open(&self.dir, CACHE_BYTES)?,
        };
        let records = self.records.insert(records);
        let changes: Vec<_> = {
            let mut cache = self.cache.lock();
            let dirty = std::mem::take(&mut cache.dirty);
            let with_value = |key: Vec<u8>| {
                let value = cache.records.get(&key).cloned();
                (key, value)
            };
            dirty.into_iter().map(with_value).collect()
        };
        if changes.is_empty() {
            return Ok(());
        }
        let keys: Vec<Vec<u8>> = changes.iter().map(|(key, _)| key.clone()).collect();
        let written = records.write(changes).and_then(|()| records.sync());
        if written.is_err() {
            self.cache.lock().dirty.extend(keys);
        } else if !self.has_reserved_space {
            // If space cannot be reserved now, retry after the next write.
            self.has_reserved_space = reserve::allocate(&self.dir).is_ok();
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_test_support::need::{Need, require};
    use nix::mount::{MntFlags, MsFlags, mount, umount2};
    use std::io::Write;

    #[tokio::test]
    async fn persists_records_across_reopen() {
        let dir = tempfile::tempdir().expect("create a directory");
        let disk = Disk::open(dir.path().to_owned()).await.expect("opens");
        disk.put(b"a".to_vec(), Some(b"1".to_vec())).expect("puts");
        disk.put(b"b".to_vec(), Some(b"2".to_vec())).expect("puts");
        disk.put(b"a".to_vec(), None).expect("removes");
        disk.sync().await.expect("syncs");
        drop(disk);
        let disk = Disk::open(dir.path().to_owned()).await.expect("opens again");
        assert_eq!(disk.all().expect("reads"), [(b"b".to_vec(), b"2".to_vec())]);
    }

    /// A small dedicated file system. Mounting it requires root.
    struct SmallDisk(tempfile::TempDir);

    impl SmallDisk {
        fn new() -> Self {
            let dir = tempfile::tempdir().expect("create a directory");
            let options = Some("size=8m");
            mount(Some("tmpfs"), dir.path(), Some("tmpfs"), MsFlags::empty(), options)
                .expect("mount a tmpfs");
            Self(dir)
        }

        fn fill(&self) {
            let mut file =
                std::fs::File::create(self.0.path().join("filler")).expect("create the filler file");
            while file.write_all(&[1; 4096]).is_ok() {}
        }

        fn clear(&self) {
            std::fs::remove_file(self.0.path().join("filler")).expect("remove the filler file");
        }
    }

    impl Drop for SmallDisk {
        fn drop(&mut self) {
            let _ = umount2(self.0.path(), MntFlags::MNT_DETACH);
        }
    }

    #[tokio::test]
    #[ignore = "ci: needs root"]
    async fn full_disk_defers_writes_without_loss() {
        require(&[Need::Root]);

        let small = SmallDisk::new();
        let dir = small.0.path().join("checkpoint");
        let disk = Disk::open(dir.clone()).await.expect("opens");
        let mut expected = Vec::new();
        for round in 0..5_u8 {
            small.fill();
            for number in 0..200_u8 {
                let key = vec![round, number];
                let value = vec![number; 2000];
                disk.put(key.clone(), Some(value.clone())).expect("puts");
                disk.sync().await.expect("sync succeeds on a full disk");
                expected.push((key, value));
            }
            assert!(disk.is_full(), "the disk is full");
            small.clear();
            let has_recovered = async || disk.cache.lock().retry_at.is_none();
            barque_test_support::wait::until_true("the store has recovered", has_recovered).await;
        }
        small.fill();
        drop(disk);
        let disk = Disk::open(dir).await.expect("the store reopens on a full disk");
        assert!(disk.all().expect("reads") == expected, "all records were persisted");
    }
}
