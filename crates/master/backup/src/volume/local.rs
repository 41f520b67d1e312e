//! The backups of volumes in this master's store.
//!
//! ```text
//! barque-INSTALLATION-volumes/VOLUME/ID.data       the file
//! barque-INSTALLATION-volumes/VOLUME/ID.complete   empty; written once the file has been read back
//! ```
//! S3 cannot rename an object above 5 GiB, so a second object marks a backup as complete.

use super::{Content, format};
use crate::error::BackupError;
use crate::scheduler::{prefix, run_blocking};
use crate::store::Store;
use barque_proto::backup::v1::CopyName;
use barque_replica::Replica;
use futures::{StreamExt, TryStreamExt};
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio_util::io::ReaderStream;

const DATA: &str = ".data";
const COMPLETE: &str = ".complete";
/// S3 allows 10,000 parts, so this limits a backup there to 312 GiB.
const PART_BYTES: usize = 32 << 20;
const READ_BYTES: usize = 256 << 10;
/// A directory may be on the disk of the Raft log, so a backup leaves the smaller of these free, as the log requires.
const FREE_PERCENT_MIN: u64 = 10;
const FREE_BYTES_MIN: u64 = 4 << 30;
/// The time without a write after which an incomplete file counts as abandoned.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Clone)]
pub(super) struct Local {
    store: Store,
    secret: Arc<[u8]>,
    replica: Replica,
    cluster_id: String,
}

impl std::fmt::Debug for Local {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Local").field("store", &self.store).finish_non_exhaustive()
    }
}

impl Local {
    pub(super) fn new(store: Store, secret: Vec<u8>, replica: Replica, cluster_id: String) -> Self {
        Self { store, secret: secret.into(), replica, cluster_id }
    }

    pub(super) fn secret(&self) -> Arc<[u8]> {
        Arc::clone(&self.secret)
    }

    /// Returns the size of each complete backup in bytes, by ID.
    pub(super) async fn list(&self, volume: &str) -> Result<BTreeMap<String, u64>, BackupError> {
        let listed = self.store.objects().list_with_delimiter(Some(&self.directory(volume))).await;
        let objects = listed.map_err(|error| self.store.failed(&error))?.objects;

        let id =
            |object: &ObjectMeta, suffix| Some(object.location.filename()?.strip_suffix(suffix)?.to_owned());
        let complete: BTreeSet<String> = objects.iter().filter_map(|object| id(object, COMPLETE)).collect();
        let files = objects.iter().filter_map(|object| Some((id(object, DATA)?, object.size)));
        Ok(files.filter(|(id, _)| complete.contains(id)).collect())
    }

    pub(super) async fn read(&self, name: &CopyName) -> Result<Content, BackupError> {
        let store = self.store.clone();
        let found =
            store.objects().get(&self.path(name, DATA)).await.map_err(|error| store.failed(&error))?;

        // A directory's own stream would yield 8 KiB at a time.
        let content = match found.payload {
            object_store::GetResultPayload::File(file, _) => {
                ReaderStream::with_capacity(tokio::fs::File::from_std(file), READ_BYTES).boxed()
            }
            object_store::GetResultPayload::Stream(chunks) => chunks.map_err(std::io::Error::from).boxed(),
        };
        Ok(content.map_err(move |error| store.failed(&error)).boxed())
    }

    /// Stores and verifies a backup, unless it exists.
    pub(super) async fn write(&self, name: &CopyName, file: Content) -> Result<(), BackupError> {
        if self.list(&name.volume).await?.contains_key(&name.id) {
            return Ok(());
        }
        self.delete_abandoned(&name.volume).await;

        let written = async {
            self.upload(name, file).await?;
            let (_, archive) = format::open(name, self.secret(), self.read(name).await?).await?;
            archive.try_for_each(async |_| Ok(())).await?;
            self.store.put(self.path(name, COMPLETE).as_ref(), Vec::new()).await
        };
        let written = written.await;

        // Another master may have completed the same copy meanwhile.
        if written.is_err() && self.list(&name.volume).await.is_ok_and(|found| !found.contains_key(&name.id))
        {
            let _ = self.delete(name).await;
        }
        written
    }

    pub(super) async fn delete(&self, name: &CopyName) -> Result<(), BackupError> {
        for suffix in [COMPLETE, DATA] {
            match self.store.objects().delete(&self.path(name, suffix)).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.store.failed(&error)),
            }
        }
        Ok(())
    }

    async fn upload(&self, name: &CopyName, mut file: Content) -> Result<(), BackupError> {
        let writer = BufWriter::with_capacity(self.store.objects(), self.path(name, DATA), PART_BYTES);
        let mut writer = writer.with_max_concurrency(2);

        let copied = async {
            let mut unchecked_bytes = PART_BYTES;
            while let Some(chunk) = file.try_next().await? {
                if unchecked_bytes >= PART_BYTES {
                    unchecked_bytes = 0;
                    self.check_space().await?;
                }
                unchecked_bytes += chunk.len();
                writer.put(chunk).await.map_err(|error| self.store.failed(&error))?;
            }
            Ok(())
        };
        if let Err(error) = copied.await {
            let _ = writer.abort().await;
            return Err(error);
        }
        writer.shutdown().await.map_err(|error| self.store.failed(&error))
    }

    async fn check_space(&self) -> Result<(), BackupError> {
        let store = self.store.clone();
        run_blocking(move || {
            let Some(disk) = store.directory().and_then(|path| rustix::fs::statvfs(path).ok()) else {
                return Ok(());
            };
            let reserve_bytes = (disk.f_blocks * disk.f_frsize / 100 * FREE_PERCENT_MIN).min(FREE_BYTES_MIN);

            if disk.f_bavail * disk.f_frsize < reserve_bytes {
                return Err(store.failed(&"the disk is nearly full: delete backups, or free other space"));
            }
            Ok(())
        })
        .await
    }

    /// Deletes what a crashed master has left in a directory. A bucket needs a lifecycle rule for that.
    async fn delete_abandoned(&self, volume: &str) {
        let Some(directory) = self.store.directory().map(|root| root.join(self.directory(volume).as_ref()))
        else {
            return;
        };
        let is_abandoned = |file: &std::fs::DirEntry| {
            let age =
                file.metadata().and_then(|found| found.modified()).ok().and_then(|at| at.elapsed().ok());
            let is_complete = !file.path().to_string_lossy().contains('#')
                && file.path().with_extension(&COMPLETE[1..]).exists();
            !is_complete && age.is_some_and(|age| age > ABANDONED_AFTER)
        };

        let _ = tokio::task::spawn_blocking(move || {
            for file in std::fs::read_dir(directory).into_iter().flatten().flatten().filter(is_abandoned) {
                let _ = std::fs::remove_file(file.path());
            }
        })
        .await;
    }

    fn directory(&self, volume: &str) -> Path {
        format!("{}volumes/{volume}", prefix(&self.replica, &self.cluster_id)).into()
    }

    fn path(&self, name: &CopyName, suffix: &str) -> Path {
        self.directory(&name.volume).join(format!("{}{suffix}", name.id))
    }
}
