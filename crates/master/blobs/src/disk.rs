//! The files on this master's disk: `ID` for a complete file, and `ID.RANDOM.tmp` while it is being written.

mod read;
mod write;

use crate::format;
use barque_replica::free_bytes_min;
use barque_seal::Sealer;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};
use std::{fs, io};
use tokio::sync::Notify;

const TEMPORARY_SUFFIX: &str = ".tmp";
/// The sticky bit, which has no effect on regular files, stores [`Entry::was_named`]. Without it, a master that
/// restarts often would keep the files of deleted objects forever, because each start begins a new grace period.
const NAMED_MODE: u32 = 0o1000;

/// The location and limits of a master's files.
#[derive(Debug, Clone)]
pub struct DiskConfig {
    /// The directory, whose parent must exist.
    pub directory: PathBuf,
    /// Encrypts the files. It must have a key.
    pub sealer: Sealer,
    /// Maximum total size of the files, including those that are being written.
    pub quota_bytes: Option<u64>,
    /// The replica's limit for a nearly full disk. Writes stop at 1.5 times the free space that it stands for,
    /// so that they neither raise that alarm nor keep it from clearing.
    pub free_percent_min: u32,
}

#[derive(Debug)]
pub(crate) struct Disk {
    config: DiskConfig,
    files: Mutex<BTreeMap<String, Entry>>,
    used_bytes: AtomicU64,
    /// The IDs of the files that a backup in progress needs. Until it has set them, it may need any.
    pub(crate) retained: Mutex<Weak<OnceLock<BTreeSet<String>>>>,
    /// Notified when a file has been written.
    pub(crate) file_added: Notify,
}

#[derive(Debug)]
struct Entry {
    stored_bytes: u64,
    added_at: Instant,
    /// Whether the catalog has named the file. If it no longer does, it never will again.
    was_named: bool,
    is_damaged: bool,
}

impl Entry {
    fn new(stored_bytes: u64) -> Self {
        Self { stored_bytes, added_at: Instant::now(), was_named: false, is_damaged: false }
    }
}

impl Disk {
    /// Opens or creates the directory, and deletes the files of interrupted writes.
    pub(crate) async fn open(config: DiskConfig) -> io::Result<Arc<Self>> {
        if !config.sealer.has_key() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the blob store requires a data key"));
        }
        blocking(move || {
            fs::create_dir_all(&config.directory)?;
            fs::File::open(config.directory.parent().unwrap_or(&config.directory))?.sync_all()?;
            let mut files = BTreeMap::new();
            for entry in fs::read_dir(&config.directory)? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                if format::is_id(&name) {
                    let metadata = entry.metadata()?;
                    let was_named = metadata.permissions().mode() & NAMED_MODE != 0;
                    files.insert(name, Entry { was_named, ..Entry::new(metadata.len()) });
                } else if name.ends_with(TEMPORARY_SUFFIX) {
                    fs::remove_file(entry.path())?;
                }
            }
            let used_bytes = AtomicU64::new(files.values().map(|entry| entry.stored_bytes).sum());
            Ok(Arc::new(Self {
                config,
                files: Mutex::new(files),
                used_bytes,
                retained: Mutex::default(),
                file_added: Notify::new(),
            }))
        })
        .await
    }

    fn path(&self, name: &str) -> PathBuf {
        self.config.directory.join(name)
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Returns how much more the quota and the disk's reserve allow.
    pub(crate) fn available_bytes(&self) -> io::Result<u64> {
        let disk = rustix::fs::statvfs(&self.config.directory)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        let reserve = free_bytes_min(bytes(disk.f_blocks), self.config.free_percent_min.into()) / 2 * 3;
        let quota = self.config.quota_bytes.unwrap_or(u64::MAX).saturating_sub(self.used_bytes());
        Ok(bytes(disk.f_bavail).saturating_sub(reserve).min(quota))
    }

    /// Returns an error of the kind `StorageFull` unless `bytes` more are allowed.
    pub(crate) fn check_space(&self, bytes: u64) -> io::Result<()> {
        if bytes <= self.available_bytes()? {
            return Ok(());
        }
        let message =
            "the blob store has reached its quota or the disk's reserve: delete images or add space";
        Err(io::Error::new(io::ErrorKind::StorageFull, message))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.files.lock().is_empty()
    }

    pub(crate) fn has_intact(&self, id: &str) -> bool {
        self.files.lock().get(id).is_some_and(|entry| !entry.is_damaged)
    }

    pub(crate) fn intact_ids(&self) -> BTreeSet<String> {
        self.files.lock().iter().filter(|(_, entry)| !entry.is_damaged).map(|(id, _)| id.clone()).collect()
    }

    /// Returns the files that are no longer needed. The catalog has named exactly the files `named` at some time
    /// after `read_at`. A file that it has never named is kept for `grace`, because its write may still be committed.
    pub(crate) fn unused(&self, named: &BTreeSet<&str>, read_at: Instant, grace: Duration) -> Vec<String> {
        let is_settled =
            |entry: &Entry| entry.was_named || read_at.saturating_duration_since(entry.added_at) > grace;
        let files = self.files.lock();
        let unused = files.iter().filter(|(id, entry)| !named.contains(id.as_str()) && is_settled(entry));
        unused.map(|(id, _)| id.clone()).collect()
    }

    /// Records that the catalog has named these files.
    pub(crate) async fn mark_named(&self, named: &BTreeSet<&str>) {
        let mut paths = Vec::new();
        for id in named {
            if let Some(entry) = self.files.lock().get_mut(*id).filter(|entry| !entry.was_named) {
                entry.was_named = true;
                paths.push(self.path(id));
            }
        }
        if paths.is_empty() {
            return;
        }
        // A lost mark only delays the file's deletion after a restart, so errors are ignored and nothing is synced.
        let _ = blocking(move || {
            for path in paths {
                let _ = fs::metadata(&path).and_then(|metadata| {
                    let mode = metadata.permissions().mode() | NAMED_MODE;
                    fs::set_permissions(&path, fs::Permissions::from_mode(mode))
                });
            }
            Ok(())
        })
        .await;
    }

    /// Deletes a file if it exists. If that fails or a backup needs the file, a later repair tries again.
    pub(crate) async fn remove(self: &Arc<Self>, id: String) {
        let retained = self.retained.lock().upgrade();
        if retained.is_some_and(|ids| ids.get().is_none_or(|ids| ids.contains(&id))) {
            return;
        }

        let disk = Arc::clone(self);
        let removed = blocking(move || {
            if !disk.files.lock().contains_key(&id) {
                return Ok(());
            }
            match fs::remove_file(disk.path(&id)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
            let freed_bytes = disk.files.lock().remove(&id).map_or(0, |entry| entry.stored_bytes);
            disk.used_bytes.fetch_sub(freed_bytes, Ordering::Relaxed);
            Ok(())
        });
        if let Err(error) = removed.await {
            tracing::warn!(%error, "failed to delete an unused file of the blob store");
        }
    }
}

/// Runs file I/O or key derivation on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
