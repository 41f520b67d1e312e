//! The memory of an agent on its disk.
//!
//! One thread writes down what changes: whoever asks while a sync is under way is served by the next one, so many tasks that
//! change at once cost one fdatasync.
//!
//! A disk without room neither ends an agent nor holds it up. What is to be remembered stays in memory, and is written down as
//! soon as there is room. One that starts there has room that was kept for it: it is the agent that clears full disks.

use super::room;
use super::store::Records;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// A few hundred tasks of some kilobytes.
const CACHE_BYTES: u64 = 8 * 1024 * 1024;
/// Between two tries to write where there is no room.
const PAUSE: Duration = Duration::from_secs(1);

/// Who asks for a sync: somebody who waits, or a change that should be on the disk soon.
type Waiting = Option<oneshot::Sender<Result<(), Arc<io::Error>>>>;

pub(super) struct Disk {
    known: Arc<Mutex<Known>>,
    syncs: mpsc::Sender<Waiting>,
}

/// Everything that is remembered.
struct Known {
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Keys of what is not on the disk yet.
    changed: BTreeSet<Vec<u8>>,
    /// There while the disk has no room.
    retry_at: Option<Instant>,
}

impl Disk {
    /// Opens the directory, making it if it is missing. Waits some seconds for another process to let go of it.
    pub(super) async fn open(dir: PathBuf) -> io::Result<Self> {
        let opening = tokio::task::spawn_blocking(move || {
            let records = match barque_records::Records::open(&dir, CACHE_BYTES) {
                Err(error) if room::is_missing(&error) && room::release(&dir) => {
                    barque_records::Records::open(&dir, CACHE_BYTES)?
                }
                opened => opened?,
            };
            let known = records.first::<&[u8]>(.., usize::MAX)?.into_iter().collect();
            Ok::<_, io::Error>((dir, records, known))
        });
        let (dir, records, known) = opening.await.map_err(io::Error::other)??;
        let known = Arc::new(Mutex::new(Known { records: known, changed: BTreeSet::new(), retry_at: None }));
        let (syncs, requests) = mpsc::channel();
        let writer = Writer { dir, records: Some(records), known: Arc::clone(&known), keeps_room: false };
        std::thread::Builder::new()
            .name("agent-checkpoint".to_owned())
            .spawn(move || writer.run(&requests))?;
        Ok(Self { known, syncs })
    }

    fn ask(&self, waiting: Waiting) -> io::Result<()> {
        self.syncs.send(waiting).map_err(|_| io::Error::other("an earlier write to the disk has failed"))
    }
}

#[async_trait::async_trait]
impl Records for Disk {
    fn put(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> io::Result<()> {
        {
            let mut known = self.known.lock();
            known.changed.insert(key.clone());
            match value {
                Some(value) => drop(known.records.insert(key, value)),
                None => drop(known.records.remove(&key)),
            }
        }
        self.ask(None)
    }

    fn all(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(self.known.lock().records.iter().map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    async fn sync(&self) -> io::Result<()> {
        let (done, wait) = oneshot::channel();
        self.ask(Some(done))?;
        wait.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }
}

/// What the thread works with.
struct Writer {
    dir: PathBuf,
    /// Missing after there was no room: sled takes nothing more then until it is opened again.
    records: Option<barque_records::Records>,
    known: Arc<Mutex<Known>>,
    /// The next start has some room for itself.
    keeps_room: bool,
}

impl Writer {
    /// Serves all who wait with one sync, until the agent lets go. A failed sync is told and never tried again.
    fn run(mut self, requests: &mpsc::Receiver<Waiting>) {
        loop {
            let pause = if self.known.lock().retry_at.is_some() { PAUSE } else { Duration::MAX };
            let first = match requests.recv_timeout(pause) {
                Ok(waiting) => waiting,
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => {
                    // The last chance for what found no room.
                    let _ = self.write();
                    return;
                }
            };
            let waiting: Vec<Waiting> = std::iter::once(first).chain(requests.try_iter()).collect();
            let outcome = self.write_if_there_is_room().map_err(Arc::new);
            for each in waiting.into_iter().flatten() {
                // Whoever does not wait any more needs no answer.
                let _ = each.send(outcome.clone());
            }
            if let Err(error) = outcome {
                tracing::error!(%error, "what the agent remembers cannot be written down");
                return;
            }
        }
    }

    fn write_if_there_is_room(&mut self) -> io::Result<()> {
        let retry_at = self.known.lock().retry_at;
        if retry_at.is_some_and(|at| Instant::now() < at) {
            return Ok(());
        }
        match self.write() {
            // sled may still have the file open that it can write no more.
            Err(error) if room::is_missing(&error) || error.kind() == io::ErrorKind::WouldBlock => {
                if retry_at.is_none() {
                    let dir = self.dir.display();
                    tracing::error!(%dir, "the disk is full: tasks are remembered in memory only, make room now");
                }
                self.records = None;
                self.known.lock().retry_at = Some(Instant::now() + PAUSE);
                Ok(())
            }
            Ok(()) => {
                if self.known.lock().retry_at.take().is_some() {
                    tracing::info!("there is room again: what the agent remembers is on the disk");
                }
                Ok(())
            }
            failed => failed,
        }
    }

    /// Makes durable what has changed.
    fn write(&mut self) -> io::Result<()> {
        let records = match self.records.take() {
            Some(records) => records,
            None => barque_records::Records::open(&self.dir, CACHE_BYTES)?,
        };
        let records = self.records.insert(records);
        let changes: Vec<_> = {
            let mut known = self.known.lock();
            let changed = std::mem::take(&mut known.changed);
            let with_value = |key: Vec<u8>| {
                let value = known.records.get(&key).cloned();
                (key, value)
            };
            changed.into_iter().map(with_value).collect()
        };
        if changes.is_empty() {
            return Ok(());
        }
        let keys: Vec<Vec<u8>> = changes.iter().map(|(key, _)| key.clone()).collect();
        let written = records.write(changes).and_then(|()| records.sync());
        if written.is_err() {
            self.known.lock().changed.extend(keys);
        } else if !self.keeps_room {
            // If there is none to be kept now, then perhaps after the next write.
            self.keeps_room = room::keep(&self.dir).is_ok();
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::mount::{MntFlags, MsFlags, mount, umount2};
    use std::io::Write;

    #[tokio::test]
    async fn it_opens_again_with_what_was_put() {
        let dir = tempfile::tempdir().expect("a directory");
        let disk = Disk::open(dir.path().to_owned()).await.expect("opens");
        disk.put(b"a".to_vec(), Some(b"1".to_vec())).expect("puts");
        disk.put(b"b".to_vec(), Some(b"2".to_vec())).expect("puts");
        disk.put(b"a".to_vec(), None).expect("removes");
        disk.sync().await.expect("syncs");
        drop(disk);
        let disk = Disk::open(dir.path().to_owned()).await.expect("opens again");
        assert_eq!(disk.all().expect("reads"), [(b"b".to_vec(), b"2".to_vec())]);
    }

    /// A disk of its own, which takes root.
    struct Small(tempfile::TempDir);

    impl Small {
        fn new() -> Option<Self> {
            let dir = tempfile::tempdir().expect("a directory");
            let options = Some("size=8m");
            mount(Some("tmpfs"), dir.path(), Some("tmpfs"), MsFlags::empty(), options).ok()?;
            Some(Self(dir))
        }

        fn fill(&self) {
            let mut file = std::fs::File::create(self.0.path().join("filler")).expect("a file");
            while file.write_all(&[1; 4096]).is_ok() {}
        }

        fn clear(&self) {
            std::fs::remove_file(self.0.path().join("filler")).expect("it is there");
        }
    }

    impl Drop for Small {
        fn drop(&mut self) {
            let _ = umount2(self.0.path(), MntFlags::MNT_DETACH);
        }
    }

    #[tokio::test]
    async fn what_finds_no_room_is_remembered_and_written_down_later() {
        let Some(small) = Small::new() else { return };
        let dir = small.0.path().join("checkpoint");
        let disk = Disk::open(dir.clone()).await.expect("opens");
        let mut expected = Vec::new();
        for round in 0..5_u8 {
            small.fill();
            for number in 0..200_u8 {
                let (key, value) = (vec![round, number], vec![number; 2000]);
                disk.put(key.clone(), Some(value.clone())).expect("puts");
                disk.sync().await.expect("goes on");
                expected.push((key, value));
            }
            assert!(disk.known.lock().retry_at.is_some(), "there was no room for that");
            small.clear();
            while disk.known.lock().retry_at.is_some() {
                // polls: the disk tells nobody that it has found room.
                tokio::time::sleep(PAUSE / 10).await;
            }
        }
        small.fill();
        drop(disk);
        let disk = Disk::open(dir).await.expect("opens again, full as it is");
        assert!(disk.all().expect("reads") == expected, "all of it is there");
    }
}
