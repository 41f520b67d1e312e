//! Incremental copies of the files next to the backups of the state, which contain the catalog.
//!
//! ```text
//! blobs/barque-INSTALLATION/indexes/BACKUP   the files that one backup needs, and their wrapped key
//! blobs/barque-INSTALLATION/files/KEY/ID     a copy, shared by all backups with the same secret
//! ```
//! An index is written before its copies. An interrupted backup therefore resumes with the same key, and pruning
//! never deletes the copies of a backup in progress.

use crate::disk::{Disk, DiskConfig, blocking};
use crate::format::{self, Encoder};
use crate::{Blobs, Content, catalog, read};
use barque_backup::{Attachments, BackupError, Store, StoredBackup, attachments_name};
use barque_proto::blobs::v1::{BackupIndex, File};
use barque_replica::StateCopy;
use barque_seal::{DataKey, Sealer, WrappedKey};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use prost::Message;
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, OnceLock};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_util::io::StreamReader;

/// The copies of one installation in a backup location.
struct Copies {
    objects: Arc<dyn ObjectStore>,
    root: String,
}

impl Copies {
    /// `backup` is the name of any backup of the installation: `barque-INSTALLATION-TIME-INDEX.backup`.
    fn of(store: &Store, backup: &str) -> Self {
        let installation = backup.rsplitn(3, '-').last().unwrap_or_default();
        Self { objects: store.objects(), root: format!("blobs/{installation}") }
    }

    fn path(&self, relative: &str) -> Path {
        format!("{}/{relative}", self.root).into()
    }

    fn file_path(&self, index: &BackupIndex, file: &File) -> Path {
        self.path(&format!("files/{}/{}", index.key_id, file.id))
    }

    async fn list(&self, directory: &str) -> io::Result<BTreeSet<Path>> {
        Ok(self
            .objects
            .list(Some(&self.path(directory)))
            .map_ok(|object| object.location)
            .try_collect()
            .await?)
    }

    async fn index(&self, path: &Path) -> io::Result<BackupIndex> {
        Ok(BackupIndex::decode(self.objects.get(path).await?.bytes().await?)?)
    }

    /// Returns the key of the newest index if `secret` opens it, and otherwise a new key.
    async fn key(&self, secret: &[u8]) -> io::Result<(BackupIndex, Sealer)> {
        if let Some(newest) = self.list("indexes").await?.last() {
            let index = match self.index(newest).await {
                // A damaged index must not prevent all later backups.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => BackupIndex::default(),
                index => index?,
            };
            if let Ok(sealer) = open_key(&index, secret).await {
                return Ok((index, sealer));
            }
        }
        let secret = secret.to_vec();
        blocking(move || {
            let key = DataKey::generate();
            let wrapped_key = serde_json::to_vec(&WrappedKey::new(&key, &secret))?.into();
            Ok((
                BackupIndex { wrapped_key, key_id: format::random_id(), files: Vec::new() },
                Sealer::new(key),
            ))
        })
        .await
    }
}

async fn open_key(index: &BackupIndex, secret: &[u8]) -> io::Result<Sealer> {
    let wrapped: WrappedKey = serde_json::from_slice(&index.wrapped_key)?;
    let secret = secret.to_vec();
    blocking(move || wrapped.open(&secret).map(Sealer::new).map_err(io::Error::other)).await
}

fn failed(store: &Store, action: &str, error: &io::Error) -> BackupError {
    BackupError::Store {
        location: store.location().to_owned(),
        reason: format!("failed to {action} blobs: {error}"),
    }
}

struct BlobBackups {
    blobs: Blobs,
    store: Store,
    secret: Vec<u8>,
}

impl Blobs {
    /// Returns the attachments that copy the files to `store` with each backup, encrypted under `secret`.
    #[must_use]
    pub fn attachments(&self, store: Store, secret: Vec<u8>) -> Arc<dyn Attachments> {
        Arc::new(BlobBackups { blobs: self.clone(), store, secret })
    }
}

impl Attachments for BlobBackups {
    fn retain(&self) -> BoxFuture<'_, Result<Arc<dyn Send + Sync>, BackupError>> {
        let ids = Arc::new(OnceLock::new());
        *self.blobs.disk.retained.lock() = Arc::downgrade(&ids);
        let bucket = self.blobs.bucket.lock().clone();

        Box::pin(async move {
            if let Some(bucket) = bucket {
                bucket.begin_backup().await.map_err(|error| failed(&self.store, "retain", &error))?;
            }
            Ok(ids as Arc<dyn Send + Sync>)
        })
    }

    fn save<'a>(&'a self, name: &'a str, state: &'a StateCopy) -> BoxFuture<'a, Result<usize, BackupError>> {
        self.copy_new_files(name, state).map_err(|error| failed(&self.store, "copy", &error)).boxed()
    }

    fn discard<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), BackupError>> {
        let copies = Copies::of(&self.store, name);
        let deleted = async move { copies.objects.delete(&copies.path(&format!("indexes/{name}"))).await };
        deleted.map_err(|error| failed(&self.store, "delete", &error.into())).boxed()
    }

    fn prune<'a>(&'a self, oldest: &'a StoredBackup) -> BoxFuture<'a, Result<(), BackupError>> {
        let bucket = self.blobs.bucket.lock().clone();
        let deleted = async move {
            if let Some(bucket) = bucket {
                bucket.prune(oldest.created_at.0).await?;
            }
            self.delete_unused(&oldest.name).await
        };
        deleted.map_err(|error| failed(&self.store, "delete", &error)).boxed()
    }
}

impl BlobBackups {
    /// Returns the number of files that no master has.
    async fn copy_new_files(&self, name: &str, state: &StateCopy) -> io::Result<usize> {
        let mut files: Vec<File> =
            state.rows(catalog::KIND).map(catalog::decode).collect::<io::Result<_>>()?;
        if files.is_empty() {
            return Ok(0);
        }

        let retained = self.blobs.disk.retained.lock().upgrade();
        if let Some(ids) = retained {
            ids.get_or_init(|| files.iter().map(|file| file.id.clone()).collect());
        }

        // The other masters retain nothing for this backup, so the files that only they have come first.
        files.sort_by_cached_key(|file| self.blobs.disk.has_intact(&file.id));

        let copies = Copies::of(&self.store, name);
        let (previous, sealer) = copies.key(&self.secret).await?;
        let index = BackupIndex { files, ..previous };
        copies.objects.put(&copies.path(&format!("indexes/{name}")), index.encode_to_vec().into()).await?;
        let existing = copies.list("files").await?;

        let mut missing = 0;
        for file in &index.files {
            let path = copies.file_path(&index, file);
            if existing.contains(&path) {
                continue;
            }

            match read::open(self.blobs.masters(), file, 0..file.size_bytes).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => missing += 1,
                content => {
                    let writer = BufWriter::new(Arc::clone(&copies.objects), path);
                    Self::copy_file(file, content?, &sealer, writer).await?;
                }
            }
        }
        Ok(missing)
    }

    async fn copy_file(
        file: &File,
        mut content: Content,
        sealer: &Sealer,
        writer: BufWriter,
    ) -> io::Result<()> {
        let mut writer = writer.with_max_concurrency(2);
        let mut encoder = Encoder::new(sealer.clone(), &file.id);
        let copied = async {
            let mut record = Vec::new();
            let mut is_complete = false;
            while !is_complete {
                let data = content.try_next().await?;
                is_complete = data.is_none();
                encoder.push(data.unwrap_or_default());
                while encoder.next_record(&mut record, is_complete) {
                    writer.put(std::mem::take(&mut record).into()).await?;
                }
            }
            io::Result::Ok(())
        };
        if let Err(error) = copied.await {
            // The first error is the informative one.
            let _ = writer.abort().await;
            return Err(error);
        }
        writer.shutdown().await
    }

    async fn delete_unused(&self, oldest: &str) -> io::Result<()> {
        // The log index at the end of a name does not sort as text.
        let created = |name: &str| name.rsplit_once('-').map(|(start, _)| start.to_owned());
        let copies = Copies::of(&self.store, oldest);
        let mut unused = copies.list("files").await?;
        for path in copies.list("indexes").await? {
            if path.filename().and_then(created) < created(oldest) {
                copies.objects.delete(&path).await?;
                continue;
            }
            let index = copies.index(&path).await?;
            for file in &index.files {
                unused.remove(&copies.file_path(&index, file));
            }
        }
        Ok(copies
            .objects
            .delete_stream(stream::iter(unused).map(Ok).boxed())
            .map_ok(drop)
            .try_collect()
            .await?)
    }
}

/// The result of [`restore`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Restored {
    /// Number of restored objects.
    pub objects: usize,
    /// Number of objects whose copies are missing or damaged.
    pub lost: usize,
}

/// Writes the files of the backup `name` in `store` to a master's disk. Returns `None` if no files were copied
/// with that backup.
///
/// # Errors
///
/// Returns an error if the secret is wrong, the location cannot be read, or the disk cannot be written.
pub async fn restore(
    store: &Store,
    name: &str,
    secret: &[u8],
    disk: DiskConfig,
) -> Result<Option<Restored>, BackupError> {
    let copies = Copies::of(store, name);
    let name = attachments_name(name);

    let restored = async {
        let index = match copies.index(&copies.path(&format!("indexes/{name}"))).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            index => index?,
        };
        let sealer = open_key(&index, secret).await?;
        let disk = Disk::open(disk).await?;
        let mut restored = Restored::default();
        for file in &index.files {
            use io::ErrorKind::{InvalidData, NotFound};
            match restore_file(&copies, &copies.file_path(&index, file), file, &sealer, &disk).await {
                Ok(()) => restored.objects += 1,
                Err(error) if matches!(error.kind(), NotFound | InvalidData) => restored.lost += 1,
                Err(error) => return Err(error),
            }
        }
        Ok(Some(restored))
    };
    restored.await.map_err(|error| failed(store, "restore", &error))
}

async fn restore_file(
    copies: &Copies,
    path: &Path,
    file: &File,
    sealer: &Sealer,
    disk: &Arc<Disk>,
) -> io::Result<()> {
    let copy = copies.objects.get(path).await?;
    if copy.meta.size != format::stored_bytes(file.size_bytes) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let state = (
        StreamReader::new(copy.into_stream()),
        format::blocks(&(0..file.size_bytes)),
        file.clone(),
        sealer.clone(),
    );
    let content = stream::try_unfold(state, |(mut reader, mut blocks, file, sealer)| async move {
        let Some(block) = blocks.next() else { return Ok(None) };
        let mut record = vec![0; format::record(&file, block).1];
        reader.read_exact(&mut record).await?;
        Ok(Some((format::decode(&sealer, &file, block, record)?, (reader, blocks, file, sealer))))
    });
    disk.store(&file.id, content.boxed()).await
}
