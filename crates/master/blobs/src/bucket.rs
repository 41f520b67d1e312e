//! An S3 bucket as the blob store. Backups do not copy its objects, so it keeps those that a backup may need.
//!
//! ```text
//! backup --records its start--> copies the state
//! delete --object is older than that start--> tombstone --no retained backup predates it--> object is deleted
//! ```
//! The start and the tombstones are replicated state. A restore therefore also forgets the deletions that followed
//! its backup, and finds every object that the restored state refers to.

use crate::catalog::{self, OBJECTS_MAX};
use barque_replica::{Consistency, Replica};
use barque_state::store::{Key, Row, Selector, Store, Write};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use std::io;
use std::sync::Arc;

/// The kind of the row that holds the time at which the latest backup began.
const BACKUP_KIND: &str = "blobs:backup";
/// The kind of the rows that hold, by object name, the time of a deferred deletion.
const TOMBSTONE_KIND: &str = "blobs:tombstone";
/// The uncertainty of a comparison between two times. S3 rejects the requests of a client whose clock is further off.
pub(crate) const MARGIN_MS: u64 = 15 * 60 * 1000;
const CONCURRENT_DELETES: usize = 16;

/// A bucket that defers the deletion of the objects that a backup may need.
#[derive(Debug, Clone)]
pub(crate) struct Bucket {
    pub(crate) objects: Arc<dyn ObjectStore>,
    pub(crate) replica: Replica,
}

fn backup_key() -> Key {
    Key::new(BACKUP_KIND, "latest")
}

fn tombstone_key(location: &Path) -> Key {
    Key::new(TOMBSTONE_KIND, location.as_ref())
}

/// Returns the time in a row. A malformed one is the distant future, which deletes nothing.
fn time_ms(row: &Row) -> u64 {
    row.body.as_slice().try_into().map_or(u64::MAX, u64::from_be_bytes)
}

impl Bucket {
    /// Protects the objects that exist now. A backup calls this before it copies the state.
    pub(crate) async fn begin_backup(&self) -> io::Result<()> {
        self.record_time(backup_key()).await
    }

    /// Deletes the objects that no backup created at or after `oldest_backup_ms` needs.
    pub(crate) async fn prune(&self, oldest_backup_ms: u64) -> io::Result<()> {
        let store = self.current_store().await?;
        let tombstones = store.select(&Selector::Prefix(Key::new(TOMBSTONE_KIND, "")), None);
        let expired =
            tombstones.filter(|found| time_ms(&found.row).saturating_add(MARGIN_MS) < oldest_backup_ms);
        let keys: Vec<Key> = expired.map(|found| found.row.key.clone()).collect();

        let deletions = futures::stream::iter(keys).map(|key| async move {
            self.delete_now(&Path::parse(&key.id).map_err(io::Error::other)?).await?;
            catalog::commit(&self.replica, None, Write::Delete(key)).await
        });
        deletions.buffer_unordered(CONCURRENT_DELETES).boxed().try_collect().await
    }

    async fn delete_or_defer(&self, location: &Path) -> io::Result<()> {
        let store = self.current_store().await?;
        if store.get(&tombstone_key(location)).is_some() {
            return Ok(());
        }

        let Some(backup_ms) = store.get(&backup_key()).map(|found| time_ms(&found.row)) else {
            return self.delete_now(location).await;
        };

        let written_ms = match self.objects.head(location).await {
            Err(Error::NotFound { .. }) => return Ok(()),
            object => u64::try_from(object?.last_modified.timestamp_millis()).unwrap_or_default(),
        };

        // Most log chunks are merged within minutes, and so never outlive a backup.
        if written_ms > backup_ms.saturating_add(MARGIN_MS) {
            return self.delete_now(location).await;
        }
        self.record_time(tombstone_key(location)).await
    }

    async fn delete_now(&self, location: &Path) -> io::Result<()> {
        match self.objects.delete(location).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn record_time(&self, key: Key) -> io::Result<()> {
        // A master that has just started knows the majority's time only once it has reached the others.
        self.replica.ready(Consistency::Linearizable).await.map_err(io::Error::other)?;

        let row = Arc::new(Row::new(key, self.replica.wall_clock().0.to_be_bytes().to_vec()));
        catalog::commit(&self.replica, None, Write::Put { row, quota: OBJECTS_MAX }).await
    }

    async fn current_store(&self) -> io::Result<Store> {
        self.replica.ready(Consistency::Linearizable).await.map_err(io::Error::other)?;
        Ok(self.replica.with_state(|state| state.store().clone()))
    }

    fn is_deleted(&self, object: &ObjectMeta) -> bool {
        self.replica.with_state(|state| state.store().get(&tombstone_key(&object.location)).is_some())
    }
}

impl std::fmt::Display for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.objects.fmt(f)
    }
}

#[tonic::async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.objects.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.objects.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.objects.get_opts(location, options).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let bucket = self.clone();
        let deleted = locations.and_then(move |location| {
            let bucket = bucket.clone();
            async move {
                bucket.delete_or_defer(&location).await.map(|()| location).map_err(crate::store::generic)
            }
        });
        deleted.boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let bucket = self.clone();
        self.objects.list(prefix).try_filter(move |object| future::ready(!bucket.is_deleted(object))).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let mut listed = self.objects.list_with_delimiter(prefix).await?;
        listed.objects.retain(|object| !self.is_deleted(object));
        Ok(listed)
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.objects.copy_opts(from, to, options).await
    }
}
