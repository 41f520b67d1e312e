//! Keyed records on a disk, beside the log: an ordered map of bytes in sled.
//!
//! An agent remembers its tasks in them, a master keeps the tasks that have left the state, and what has happened as a [`Series`].
//!
//! **Invariants**
//! - What was written before [`Records::sync`] returned survives a power cut. sled's own flush does not give that: it hands
//!   its pages to the kernel (`sync_file_range`), and only the fdatasync after it makes them durable.
//! - A panic of sled is an error here, so that a damaged file ends nobody's process.
//! - Nothing in the path of the Raft log is kept here.
//! - With a key ([`Records::sealed`]) values are encrypted, each for its key, as they are written; older ones are read on. The keys
//!   themselves are in order on the disk, and so readable: nothing that is secret belongs there.
//!
//! **Not here**: what the records mean, and when they are made durable (`barque-agent`'s checkpoint, `barque-replica`'s
//! archive); Raft's log, vote and snapshots (`barque-storage`).

mod series;

pub use series::Series;

use barque_seal::{OVERHEAD_BYTES, Sealer};
use std::fs::File;
use std::io;
use std::ops::RangeBounds;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// sled's file inside its directory.
const DATA_FILE: &str = "db";
/// How the name of a snapshot ends that sled is writing.
const UNFINISHED: &str = "generating";
/// A killed process can hold the lock until the kernel has reaped it.
const LOCK_TRIES: u32 = 50;
const LOCK_PAUSE: Duration = Duration::from_millis(100);

/// A key and its value.
pub type Record = (Vec<u8>, Vec<u8>);

/// An open directory of records. Clones are the same one; it is free again when the last is gone.
#[derive(Debug, Clone)]
pub struct Records {
    db: sled::Db,
    data: PathBuf,
    sealer: Sealer,
}

impl Records {
    /// Opens the directory, making it if it is missing. Blocks: waits some seconds for another process to let go of it.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if it stays locked; others if it cannot be written or is damaged.
    pub fn open(dir: &Path, cache_bytes: u64) -> io::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let config = sled::Config::new().path(dir).cache_capacity(cache_bytes).flush_every_ms(None);
        let mut tries = 0;
        loop {
            remove_unfinished(dir)?;
            match guarded(|| config.open()) {
                Ok(db) => return Ok(Self { db, data: dir.join(DATA_FILE), sealer: Sealer::default() }),
                Err(error) if is_locked(&error) && tries < LOCK_TRIES => {
                    tries += 1;
                    std::thread::sleep(LOCK_PAUSE);
                }
                Err(error) if is_locked(&error) => {
                    return Err(io::Error::new(io::ErrorKind::WouldBlock, error));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// The same records, with values encrypted from now on.
    #[must_use]
    pub fn sealed(self, sealer: Sealer) -> Self {
        Self { sealer, ..self }
    }

    /// Puts values, or takes them away where there is none: all of them or, after a crash, none.
    ///
    /// # Errors
    /// If the disk is full or broken, or the file damaged.
    pub fn write(&self, changes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>) -> io::Result<()> {
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            match value {
                Some(value) => {
                    let value = self.seal(&key, value);
                    batch.insert(key, value);
                }
                None => batch.remove(key),
            }
        }
        guarded(|| self.db.apply_batch(batch))
    }

    /// The value of a key.
    ///
    /// # Errors
    /// If the file is damaged or cannot be read.
    pub fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        guarded(|| self.db.get(key))?.map(|value| self.open_value(key, &value)).transpose()
    }

    /// At most so many records of a range, in order of their keys.
    ///
    /// # Errors
    /// If the file is damaged or cannot be read.
    pub fn first<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
        count_max: usize,
    ) -> io::Result<Vec<Record>> {
        self.read(guarded(|| self.db.range(range).take(count_max).collect())?)
    }

    /// At most so many records of a range, the last one first.
    ///
    /// # Errors
    /// If the file is damaged or cannot be read.
    pub fn last<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
        count_max: usize,
    ) -> io::Result<Vec<Record>> {
        self.read(guarded(|| self.db.range(range).rev().take(count_max).collect())?)
    }

    /// How many records a range has. Reads no values.
    ///
    /// # Errors
    /// If the file is damaged or cannot be read.
    pub fn count<K: AsRef<[u8]>>(&self, range: impl RangeBounds<K>) -> io::Result<usize> {
        self.sum(range, |_| 1)
    }

    /// Makes all that was written durable. Blocks on the disk. A failure is not to be tried again: what the kernel dropped
    /// it would not write a second time.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn sync(&self) -> io::Result<()> {
        guarded(|| self.db.flush())?;
        File::open(&self.data)?.sync_data()
    }

    fn sum<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
        of: impl Fn(&[u8]) -> usize,
    ) -> io::Result<usize> {
        guarded(|| self.db.range(range).keys().try_fold(0, |sum, key| key.map(|key| sum + of(&key))))
    }

    fn seal(&self, key: &[u8], value: Vec<u8>) -> Vec<u8> {
        if !self.sealer.has_key() {
            return value;
        }
        let mut sealed = Vec::with_capacity(value.len() + OVERHEAD_BYTES);
        self.sealer.seal(&mut sealed, key, |sealed| sealed.extend_from_slice(&value));
        sealed
    }

    fn open_value(&self, key: &[u8], value: &[u8]) -> io::Result<Vec<u8>> {
        let mut value = value.to_vec();
        let text = self.sealer.open(&mut value, key)?;
        value.truncate(text.end);
        value.drain(..text.start);
        Ok(value)
    }

    fn read(&self, records: Vec<(sled::IVec, sled::IVec)>) -> io::Result<Vec<Record>> {
        let read = |(key, value): (sled::IVec, sled::IVec)| {
            let value = self.open_value(&key, &value)?;
            Ok((key.to_vec(), value))
        };
        records.into_iter().map(read).collect()
    }
}

/// Removes what is left of a snapshot for which there was no time or no room: sled would take it for a damaged one, for ever.
fn remove_unfinished(dir: &Path) -> io::Result<()> {
    let Ok(data) = File::open(dir.join(DATA_FILE)) else { return Ok(()) };
    if data.try_lock().is_err() {
        // Whoever has it open may be writing one.
        return Ok(());
    }
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == UNFINISHED) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn is_locked(error: &io::Error) -> bool {
    error.to_string().contains("lock")
}

fn guarded<T>(work: impl FnOnce() -> sled::Result<T>) -> io::Result<T> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(done) => Ok(done?),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
            Err(io::Error::new(io::ErrorKind::InvalidData, format!("sled panicked: {text}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_seal::DataKey;

    const CACHE_BYTES: u64 = 1 << 20;

    #[test]
    fn what_was_synced_is_in_the_file_that_sync_data_was_called_on() {
        let dir = tempfile::tempdir().expect("a directory");
        let records = Records::open(&dir.path().join("state"), CACHE_BYTES).expect("opens");
        let needle = b"a-value-that-can-be-found";
        records.write([(b"task/1".to_vec(), Some(needle.to_vec()))]).expect("writes");
        records.sync().expect("syncs");
        let data =
            std::fs::read(dir.path().join("state").join(DATA_FILE)).expect("sled's file has this name");
        assert!(data.windows(needle.len()).any(|window| window == needle), "it is where the fdatasync goes");
        // sled is content here, and the kernel cannot make this file durable: only who asks it hears that.
        let elsewhere = Records { data: "/dev/null".into(), ..records };
        elsewhere.sync().expect_err("fdatasync is called");
    }

    #[test]
    fn it_opens_again_with_what_was_written() {
        let dir = tempfile::tempdir().expect("a directory");
        let records = Records::open(dir.path(), CACHE_BYTES).expect("opens");
        let put = |key: &[u8], value: &[u8]| (key.to_vec(), Some(value.to_vec()));
        records.write([put(b"a", b"1"), put(b"b", b"2"), put(b"c", b"3")]).expect("writes");
        records.write([(b"a".to_vec(), None)]).expect("removes");
        drop(records);
        let records = Records::open(dir.path(), CACHE_BYTES).expect("opens again");
        let (b, c) = ((b"b".to_vec(), b"2".to_vec()), (b"c".to_vec(), b"3".to_vec()));
        assert_eq!(records.first::<&[u8]>(.., 9).expect("reads"), [b.clone(), c.clone()]);
        assert_eq!(records.last::<&[u8]>(.., 1).expect("reads"), [c]);
        assert_eq!(records.first(..b"c".as_slice(), 9).expect("reads"), [b]);
        assert_eq!(records.get(b"a").expect("reads"), None);
    }

    #[test]
    fn half_a_snapshot_is_in_nobodys_way() {
        let dir = tempfile::tempdir().expect("a directory");
        let records = Records::open(dir.path(), CACHE_BYTES).expect("opens");
        records.write([(b"a".to_vec(), Some(b"1".to_vec()))]).expect("writes");
        drop(records);
        std::fs::write(dir.path().join("snap.FFFFFFFFFFFFFFFF.generating"), "half").expect("a file");
        let records = Records::open(dir.path(), CACHE_BYTES).expect("opens all the same");
        assert_eq!(records.get(b"a").expect("reads").as_deref(), Some(b"1".as_slice()));
    }

    #[test]
    fn with_a_key_values_are_encrypted_and_older_ones_are_read_on() {
        let dir = tempfile::tempdir().expect("a directory");
        let put = |key: &[u8], value: &[u8]| [(key.to_vec(), Some(value.to_vec()))];
        let plain = Records::open(dir.path(), CACHE_BYTES).expect("opens");
        plain.write(put(b"a", b"written before there was a key")).expect("writes");
        let sealed = plain.clone().sealed(Sealer::new(DataKey::generate()));
        let secret = b"a secret value";
        sealed.write(put(b"b", secret)).expect("writes");
        sealed.sync().expect("syncs");
        let values: Vec<Vec<u8>> =
            sealed.first::<&[u8]>(.., 9).expect("reads").into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, [b"written before there was a key".to_vec(), secret.to_vec()]);
        assert_eq!(sealed.get(b"b").expect("reads").as_deref(), Some(secret.as_slice()));
        let on_disk = std::fs::read(dir.path().join(DATA_FILE)).expect("sled's file");
        assert!(!on_disk.windows(secret.len()).any(|window| window == secret));
        assert_eq!(plain.get(b"b").expect_err("it has no key").kind(), io::ErrorKind::PermissionDenied);
        let other = plain.sealed(Sealer::new(DataKey::generate()));
        assert_eq!(other.get(b"b").expect_err("another key").kind(), io::ErrorKind::InvalidData);
    }
}
