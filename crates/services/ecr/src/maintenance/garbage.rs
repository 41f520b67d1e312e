//! Deletes the rows that nothing needs, and then their objects.

use barque_context::Consistency;
use barque_service_kit::control::decodable;
use barque_service_kit::{Resource, StoreError, View, read, transact};

use super::Maintenance;
use crate::error::EcrError;
use crate::stored::{Blob, Chunk, Image, Link, Upload};
use crate::{image, object, repository};

/// Number of rows that are scanned without yielding to other tasks.
const SCAN_ROWS: usize = 2000;

/// A kind of row that garbage collection deletes.
trait Collectable: Resource {
    /// Maximum number of rows per transaction.
    const BATCH_ROWS: usize = 100;

    fn is_garbage(&self, view: &View<'_>) -> bool;

    /// Returns the objects that only this row names.
    fn into_chunks(self) -> Vec<Chunk> {
        Vec::new()
    }
}

impl Collectable for Upload {
    fn is_garbage(&self, view: &View<'_>) -> bool {
        self.expires_at_ms <= view.now().0 || !repository::exists(view, &self.repository_uid)
    }

    fn into_chunks(self) -> Vec<Chunk> {
        self.chunks
    }
}

impl Collectable for Image {
    // An image's tags and index entries can take a third of a transaction's write units.
    const BATCH_ROWS: usize = 2;

    fn is_garbage(&self, view: &View<'_>) -> bool {
        !repository::exists(view, &self.repository_uid)
    }
}

impl Collectable for Link {
    fn is_garbage(&self, view: &View<'_>) -> bool {
        !repository::exists(view, &self.repository_uid)
            || self.leased_until_ms <= view.now().0 && !image::uses(view, self)
    }
}

impl Collectable for Blob {
    fn is_garbage(&self, view: &View<'_>) -> bool {
        let key = Self::key(&self.digest);
        view.referrers::<Link>(&key, None).next().is_none()
            && view.referrers::<Image>(&key, None).next().is_none()
    }

    fn into_chunks(self) -> Vec<Chunk> {
        self.chunks
    }
}

impl Maintenance<'_> {
    /// Deletes expired uploads, the content of deleted repositories, and the blobs that no image or lease retains.
    ///
    /// # Errors
    ///
    /// Returns an error if a read or a commit fails.
    pub async fn collect_garbage(&self) -> Result<(), EcrError> {
        self.collect::<Upload>().await?;
        self.collect::<Image>().await?;
        self.collect::<Link>().await?;
        self.collect::<Blob>().await
    }

    async fn collect<R: Collectable>(&self) -> Result<(), EcrError> {
        let mut after = None;
        loop {
            let garbage = read(self.master, Consistency::Stale, |view| {
                let mut garbage = Vec::new();
                for row in view.list::<R>("", after.take().as_deref()).filter_map(decodable).take(SCAN_ROWS) {
                    garbage.extend(row.is_garbage(view).then(|| row.id()));
                    after = Some(row.id());
                }
                Ok::<_, StoreError>(garbage)
            })
            .await?;
            for ids in garbage.chunks(R::BATCH_ROWS) {
                self.delete::<R>(ids).await?;
            }
            if after.is_none() {
                return Ok(());
            }
            tokio::task::yield_now().await;
        }
    }

    async fn delete<R: Collectable>(&self, ids: &[String]) -> Result<(), StoreError> {
        let chunks = transact(self.master, &self.caller, |tx| {
            let mut chunks = Vec::new();
            for id in ids {
                let Some(row) = tx.get::<R>(id)?.filter(|row| row.is_garbage(tx)) else { continue };
                tx.delete::<R>(id)?;
                chunks.extend(row.value.into_chunks());
            }
            Ok::<_, StoreError>(chunks)
        })
        .await?;
        object::discard(self.master, &chunks).await;
        Ok(())
    }
}
