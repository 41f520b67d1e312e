//! Snapshot files. Each is written to a temporary file, verified by reading it back, then renamed into place.
//! The two newest are kept.

mod frame;

use crate::directory::{Directory, sync_dir};
use crate::error::OpenError;
use crate::space::Reserve;
use crate::types::SnapshotMeta;
use crate::wire;
use barque_proto::raft::v1 as proto;
use barque_seal::{SealedFile, SealedWriter, Sealer};
pub(crate) use frame::FRAME_VERSION;
use parking_lot::RwLock;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of snapshots to keep: the newest and one fallback.
const SNAPSHOTS_KEPT: usize = 2;
const SUFFIX: &str = "snapshot";
/// Chunk size for copying a snapshot.
const COPY_CHUNK_BYTES: usize = 1 << 20;

/// A complete, verified snapshot file. It stays readable while held, even after newer snapshots replace it.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    meta: SnapshotMeta,
    former_cluster_ids: Vec<String>,
    path: PathBuf,
    file: Arc<SealedFile>,
    /// Set between receipt and installation, so that the file is removed if openraft declines the snapshot.
    temporary: Option<Arc<Temporary>>,
}

/// Removes a temporary file when dropped.
#[derive(Debug)]
struct Temporary(PathBuf);

impl Drop for Temporary {
    fn drop(&mut self) {
        // The file no longer exists if it was renamed into place. After any other failure, the next start
        // removes it.
        let _ = fs::remove_file(&self.0);
    }
}

impl SnapshotFile {
    /// Returns the last log entry and membership in the snapshot.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Returns the size of the decrypted frame, in bytes, which is what other masters receive.
    pub fn size_bytes(&self) -> u64 {
        self.file.size_bytes()
    }

    /// Reads up to `count_max` bytes of the frame at `offset`. Blocks on the disk.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or decrypted.
    pub fn read_at(&self, offset: u64, count_max: usize) -> io::Result<Vec<u8>> {
        let remaining = usize::try_from(self.size_bytes().saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; count_max.min(remaining)];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    /// Returns a reader for the state, as the state machine encoded it. Blocks on the disk.
    ///
    /// # Errors
    ///
    /// Returns an error if the header cannot be read.
    pub fn body(&self) -> io::Result<impl Read + Send + use<>> {
        frame::body(&self.file)
    }

    fn open_verified(path: &Path, cluster_id: &str, sealer: &Sealer) -> io::Result<Self> {
        let file = Arc::new(SealedFile::open(sealer, File::open(path)?)?);
        let frame::Frame { meta, former_cluster_ids } = frame::verify(&file, cluster_id)?;
        Ok(Self { meta, former_cluster_ids, path: path.to_owned(), file, temporary: None })
    }
}

/// The snapshots of a node.
#[derive(Debug)]
pub struct SnapshotStore {
    dir: PathBuf,
    cluster_id: String,
    sealer: Sealer,
    current: RwLock<Option<SnapshotFile>>,
    next_temporary: AtomicU64,
    reserve: Reserve,
    _directory: Arc<Directory>,
}

impl SnapshotStore {
    /// Opens the store and makes the newest readable snapshot current. Also returns any newer, corrupt
    /// snapshots. The caller, which knows the log, decides whether the older one suffices and then
    /// quarantines them.
    pub(crate) fn open(
        directory: Arc<Directory>,
        cluster_id: &str,
        sealer: Sealer,
    ) -> Result<(Self, Vec<Damaged>), OpenError> {
        let dir = directory.snapshot();
        let mut damaged = Vec::new();
        let mut current = None;
        for entry in fs::read_dir(&dir).map_err(OpenError::io(&dir))? {
            let path = entry.map_err(OpenError::io(&dir))?.path();
            if path.extension().is_some_and(|extension| extension == "tmp") {
                fs::remove_file(&path).map_err(OpenError::io(&path))?;
            }
        }
        for path in newest_first(&dir).map_err(OpenError::io(&dir))? {
            match SnapshotFile::open_verified(&path, cluster_id, &sealer) {
                Ok(snapshot) => {
                    current = Some(snapshot);
                    break;
                }
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    damaged.push(Damaged { path, error });
                }
                Err(error) => return Err(OpenError::io(&path)(error)),
            }
        }
        let store = Self {
            dir,
            cluster_id: cluster_id.to_owned(),
            sealer,
            current: RwLock::new(current),
            next_temporary: AtomicU64::new(0),
            reserve: directory.reserve(),
            _directory: directory,
        };
        Ok((store, damaged))
    }

    /// Returns the newest snapshot.
    pub fn current(&self) -> Option<SnapshotFile> {
        self.current.read().clone()
    }

    /// Returns the IDs of the clusters that this one has replaced through recovery or restore, oldest first.
    pub fn former_cluster_ids(&self) -> Vec<String> {
        self.current.read().as_ref().map(|snapshot| snapshot.former_cluster_ids.clone()).unwrap_or_default()
    }

    /// Writes a snapshot and makes it the current one. Blocks on the disk.
    pub(crate) fn write(
        &self,
        meta: &SnapshotMeta,
        encode: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<SnapshotFile> {
        self.write_as_successor(meta, self.former_cluster_ids(), encode)
    }

    /// Like `write`, for a cluster that replaces `former_cluster_ids`.
    pub(crate) fn write_as_successor(
        &self,
        meta: &SnapshotMeta,
        former_cluster_ids: Vec<String>,
        encode: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<SnapshotFile> {
        let path = self.temporary();
        let header =
            proto::SnapshotHeader { former_cluster_ids, ..wire::snapshot_header(&self.cluster_id, meta) };
        let created = File::create(&path);
        if let Err(error) = created.and_then(|file| frame::write(file, &self.sealer, &header, encode)) {
            // A partial snapshot must not use the space that the next attempt needs.
            let _ = fs::remove_file(&path);
            return Err(error);
        }
        // Verify by reading the file back, as a restart would.
        self.install(SnapshotFile::open_verified(&path, &self.cluster_id, &self.sealer)?)
    }

    /// Starts receiving a snapshot of `size_bytes`. Blocks on the disk.
    ///
    /// # Errors
    ///
    /// Returns an error if the temporary file cannot be created.
    pub fn receive(&self, size_bytes: u64) -> io::Result<IncomingSnapshot> {
        let path = self.temporary();
        let file = SealedWriter::new(&self.sealer, File::create(&path)?)?;
        Ok(IncomingSnapshot {
            temporary: Temporary(path),
            file,
            size_bytes,
            received_bytes: 0,
            cluster_id: self.cluster_id.clone(),
            sealer: self.sealer.clone(),
        })
    }

    /// Snapshot installation: moves or copies a verified file into the store and makes it current. Blocks on
    /// the disk.
    pub(crate) fn install(&self, mut snapshot: SnapshotFile) -> io::Result<SnapshotFile> {
        let path = self.dir.join(name(&snapshot.meta));
        if snapshot.path.parent() != Some(&self.dir) {
            snapshot = self.copy(&snapshot)?;
        }
        if snapshot.path != path {
            fs::rename(&snapshot.path, &path)?;
            snapshot.path = path;
            snapshot.temporary = None;
        }
        sync_dir(&self.dir).map_err(io::Error::other)?;
        let mut current = self.current.write();
        let is_older =
            current.as_ref().is_some_and(|existing| existing.meta.last_log_id > snapshot.meta.last_log_id);
        if !is_older {
            *current = Some(snapshot.clone());
        }
        for outdated in newest_first(&self.dir)?.into_iter().skip(SNAPSHOTS_KEPT) {
            fs::remove_file(outdated)?;
        }
        Ok(snapshot)
    }

    /// Copies a snapshot into the store through its plaintext, because it may be encrypted with another key.
    fn copy(&self, snapshot: &SnapshotFile) -> io::Result<SnapshotFile> {
        let mut incoming = self.receive(snapshot.size_bytes())?;
        while incoming.received_bytes < incoming.size_bytes {
            incoming.write(&snapshot.read_at(incoming.received_bytes, COPY_CHUNK_BYTES)?)?;
        }
        incoming.finish()
    }

    /// Releases the reserved disk space.
    pub(crate) fn release_reserve(&self) {
        self.reserve.release();
    }

    fn temporary(&self) -> PathBuf {
        let number = self.next_temporary.fetch_add(1, Ordering::Relaxed);
        self.dir.join(format!("{number}.tmp"))
    }
}

/// A snapshot that fails its checksum or cannot be decrypted with this key.
pub(crate) struct Damaged {
    path: PathBuf,
    error: io::Error,
}

impl Damaged {
    /// Renames the file with the suffix `.damaged`, so that it is kept but ignored.
    pub(crate) fn quarantine(&self) -> Result<(), OpenError> {
        tracing::error!(file = %self.path.display(), error = %self.error, "quarantining a damaged snapshot");
        fs::rename(&self.path, self.path.with_extension("damaged")).map_err(OpenError::io(&self.path))
    }
}

impl std::fmt::Display for Damaged {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.error)
    }
}

/// A snapshot that is being received. Dropping it removes the file.
#[derive(Debug)]
pub struct IncomingSnapshot {
    temporary: Temporary,
    file: SealedWriter<File>,
    size_bytes: u64,
    received_bytes: u64,
    cluster_id: String,
    sealer: Sealer,
}

impl IncomingSnapshot {
    /// Appends a chunk. Blocks on the disk.
    ///
    /// # Errors
    ///
    /// Returns an error if the write fails or exceeds the announced size.
    pub fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        self.received_bytes += chunk.len() as u64;
        if self.received_bytes > self.size_bytes {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "more bytes than announced"));
        }
        self.file.write_all(chunk)
    }

    /// Syncs and verifies the file. It does not become the current snapshot until it is installed. Blocks on
    /// the disk.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is incomplete or corrupt, or the sync fails.
    pub fn finish(self) -> io::Result<SnapshotFile> {
        if self.received_bytes != self.size_bytes {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "fewer bytes than announced"));
        }
        self.file.finish()?.sync_all()?;
        let snapshot = SnapshotFile::open_verified(&self.temporary.0, &self.cluster_id, &self.sealer)?;
        Ok(SnapshotFile { temporary: Some(Arc::new(self.temporary)), ..snapshot })
    }
}

/// Returns a file name that sorts by index, then by term.
fn name(meta: &SnapshotMeta) -> String {
    let (index, term) = meta.last_log_id.map_or((0, 0), |id| (id.index, id.leader_id.term));
    format!("{index:020}-{term:020}.{SUFFIX}")
}

fn newest_first(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == SUFFIX) {
            paths.push(path);
        }
    }
    paths.sort();
    paths.reverse();
    Ok(paths)
}
