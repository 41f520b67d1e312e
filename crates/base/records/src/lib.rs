//! An on-disk ordered map of bytes, backed by sled and separate from the Raft log.
//!
//! Agents use it to checkpoint their tasks. Masters use it to archive tasks that have left the state, and to
//! store event history as a [`Series`].
//!
//! **Invariants**
//! - Data written before [`Records::sync`] returns survives a power loss. sled's own flush only hands pages
//!   to the kernel (`sync_file_range`); the following fdatasync makes them durable.
//! - A panic in sled becomes an error, so a corrupt file does not crash the process.
//! - Nothing on the Raft log's write path is stored here.
//! - With a key ([`Records::sealed`]), values are encrypted on write and bound to their record key; older
//!   plaintext values remain readable. Record keys are stored in plaintext to keep their order, so they must
//!   not contain secrets.
//!
//! **Not here**: the meaning of records and when to sync them (`barque-agent`'s checkpoint,
//! `barque-replica`'s archive); the Raft log, vote and snapshots (`barque-storage`).

mod series;

pub use series::Series;

use barque_seal::{OVERHEAD_BYTES, Sealer};
use std::fs::File;
use std::io;
use std::ops::RangeBounds;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Name of sled's data file.
const DATA_FILE: &str = "db";
/// File extension of a snapshot that sled is still writing.
const PARTIAL_SNAPSHOT_EXTENSION: &str = "generating";
/// A killed process can hold the lock until the kernel has reaped it.
const LOCK_ATTEMPTS: u32 = 50;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A key and its value.
pub type Record = (Vec<u8>, Vec<u8>);

/// An open record store. Clones share it, and the directory is unlocked when the last one is dropped.
#[derive(Debug, Clone)]
pub struct Records {
    db: sled::Db,
    data: PathBuf,
    sealer: Sealer,
}

impl Records {
    /// Opens the store, creating the directory if needed. Blocks for up to five seconds if another process
    /// holds the lock.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::WouldBlock`] if the directory stays locked, or another error if it is
    /// unwritable or corrupt.
    pub fn open(dir: &Path, cache_bytes: u64) -> io::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let config = sled::Config::new().path(dir).cache_capacity(cache_bytes).flush_every_ms(None);
        let mut attempts = 0;
        loop {
            remove_partial_snapshots(dir)?;
            match catch_panic(|| config.open()) {
                Ok(db) => return Ok(Self { db, data: dir.join(DATA_FILE), sealer: Sealer::default() }),
                Err(error) if is_locked(&error) && attempts < LOCK_ATTEMPTS => {
                    attempts += 1;
                    std::thread::sleep(LOCK_RETRY_DELAY);
                }
                Err(error) if is_locked(&error) => {
                    return Err(io::Error::new(io::ErrorKind::WouldBlock, error));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Encrypts values written from now on with `sealer`.
    #[must_use]
    pub fn sealed(self, sealer: Sealer) -> Self {
        Self { sealer, ..self }
    }

    /// Atomically applies a batch of changes. A `None` value deletes the key.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk is full or failing, or the file is corrupt.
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
        catch_panic(|| self.db.apply_batch(batch))
    }

    /// Returns the value of `key`.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is corrupt or unreadable.
    pub fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        catch_panic(|| self.db.get(key))?.map(|value| self.open_value(key, &value)).transpose()
    }

    /// Returns up to `count_max` records of a range, in ascending key order.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is corrupt or unreadable.
    pub fn first<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
        count_max: usize,
    ) -> io::Result<Vec<Record>> {
        self.read(catch_panic(|| self.db.range(range).take(count_max).collect())?)
    }

    /// Returns up to `count_max` records of a range, in descending key order.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is corrupt or unreadable.
    pub fn last<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
        count_max: usize,
    ) -> io::Result<Vec<Record>> {
        self.read(catch_panic(|| self.db.range(range).rev().take(count_max).collect())?)
    }

    /// Counts the records in a range without reading their values.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is corrupt or unreadable.
    pub fn count<K: AsRef<[u8]>>(&self, range: impl RangeBounds<K>) -> io::Result<usize> {
        self.sum(range, |_| 1)
    }

    /// Makes all previous writes durable, blocking on the disk. Do not retry after a failure: the kernel does
    /// not rewrite pages that it has dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the flush or fdatasync fails.
    pub fn sync(&self) -> io::Result<()> {
        catch_panic(|| self.db.flush())?;
        File::open(&self.data)?.sync_data()
    }

    fn sum<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
        weight: impl Fn(&[u8]) -> usize,
    ) -> io::Result<usize> {
        catch_panic(|| self.db.range(range).keys().try_fold(0, |sum, key| key.map(|key| sum + weight(&key))))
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
        let plaintext = self.sealer.open(&mut value, key)?;
        value.truncate(plaintext.end);
        value.drain(..plaintext.start);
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

/// Removes a partial snapshot left by a crash or a full disk. sled would treat it as corrupt on every open.
fn remove_partial_snapshots(dir: &Path) -> io::Result<()> {
    let Ok(data) = File::open(dir.join(DATA_FILE)) else { return Ok(()) };
    if data.try_lock().is_err() {
        // The process that holds the lock may be writing a snapshot.
        return Ok(());
    }
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == PARTIAL_SNAPSHOT_EXTENSION) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn is_locked(error: &io::Error) -> bool {
    error.to_string().contains("lock")
}

fn catch_panic<T>(work: impl FnOnce() -> sled::Result<T>) -> io::Result<T> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => Ok(result?),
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
    fn sync_calls_fdatasync_on_data_file() {
        let dir = tempfile::tempdir().expect("creates a temporary directory");
        let records = Records::open(&dir.path().join("state"), CACHE_BYTES).expect("opens");
        let needle = b"a-value-that-can-be-found";
        records.write([(b"task/1".to_vec(), Some(needle.to_vec()))]).expect("writes");
        records.sync().expect("syncs");
        let data = std::fs::read(dir.path().join("state").join(DATA_FILE))
            .expect("sled's data file should have this name");
        assert!(
            data.windows(needle.len()).any(|window| window == needle),
            "the value should be in the synced file"
        );
        // sled's flush succeeds, but fdatasync fails on this file, so an error proves that it is called.
        let elsewhere = Records { data: "/dev/null".into(), ..records };
        elsewhere.sync().expect_err("fdatasync should be called");
    }

    #[test]
    fn records_persist_across_reopen() {
        let dir = tempfile::tempdir().expect("creates a temporary directory");
        let records = Records::open(dir.path(), CACHE_BYTES).expect("opens");
        let put = |key: &[u8], value: &[u8]| (key.to_vec(), Some(value.to_vec()));
        records.write([put(b"a", b"1"), put(b"b", b"2"), put(b"c", b"3")]).expect("writes");
        records.write([(b"a".to_vec(), None)]).expect("removes");
        drop(records);
        let records = Records::open(dir.path(), CACHE_BYTES).expect("reopens");
        let c = (b"c".to_vec(), b"3".to_vec());
        let b = (b"b".to_vec(), b"2".to_vec());
        assert_eq!(records.first::<&[u8]>(.., 9).expect("reads"), [b.clone(), c.clone()]);
        assert_eq!(records.last::<&[u8]>(.., 1).expect("reads"), [c]);
        assert_eq!(records.first(..b"c".as_slice(), 9).expect("reads"), [b]);
        assert_eq!(records.get(b"a").expect("reads"), None);
    }

    #[test]
    fn opens_despite_partial_snapshot() {
        let dir = tempfile::tempdir().expect("creates a temporary directory");
        let records = Records::open(dir.path(), CACHE_BYTES).expect("opens");
        records.write([(b"a".to_vec(), Some(b"1".to_vec()))]).expect("writes");
        drop(records);
        std::fs::write(dir.path().join("snap.FFFFFFFFFFFFFFFF.generating"), "half")
            .expect("writes the partial snapshot");
        let records = Records::open(dir.path(), CACHE_BYTES).expect("opens despite the partial snapshot");
        assert_eq!(records.get(b"a").expect("reads").as_deref(), Some(b"1".as_slice()));
    }

    #[test]
    fn encrypts_new_values_and_reads_old_plaintext() {
        let dir = tempfile::tempdir().expect("creates a temporary directory");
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
        let on_disk = std::fs::read(dir.path().join(DATA_FILE)).expect("reads sled's data file");
        assert!(!on_disk.windows(secret.len()).any(|window| window == secret));
        assert_eq!(
            plain.get(b"b").expect_err("reading without a key should fail").kind(),
            io::ErrorKind::PermissionDenied
        );
        let other = plain.sealed(Sealer::new(DataKey::generate()));
        assert_eq!(
            other.get(b"b").expect_err("reading with another key should fail").kind(),
            io::ErrorKind::InvalidData
        );
    }
}
