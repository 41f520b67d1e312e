//! Reconciles the index with the blob store.

use barque_context::{Consistency, OperationError};
use barque_service_kit::control::{decodable, keys};
use barque_service_kit::{StoreError, read, transact};
use futures::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeSet;

use super::Maintenance;
use crate::stored::{Chunk, Retired};
use crate::{ChunkError, caller, object};

/// How long an object outlives its row, for the reads that have listed it.
const READ_GRACE_MS: u64 = 30_000;
const CONCURRENT_REQUESTS: usize = 16;

impl Maintenance<'_> {
    async fn retired(&self) -> Result<Vec<Retired>, StoreError> {
        let prefix = format!("{}/", self.family.name);
        read(self.master, Consistency::Stale, |view| {
            Ok(view.list::<Retired>(&prefix, None).filter_map(decodable).map(|row| row.value).collect())
        })
        .await
    }

    async fn delete_objects(&self, ids: Vec<String>) -> Result<(), ChunkError> {
        let deletes = stream::iter(ids).map(|id| async move { object::delete(self.master, &id).await });
        deletes.buffer_unordered(CONCURRENT_REQUESTS).boxed().try_collect().await
    }

    /// Deletes the objects of the chunks that left the index at least 30 seconds ago.
    ///
    /// # Errors
    ///
    /// Returns an error if the index or the blob store is unavailable.
    pub async fn delete_retired(&self, now_ms: u64) -> Result<(), ChunkError> {
        for Retired { ids, retired_at_ms } in self.retired().await? {
            if let Some(id) = ids.first().cloned().filter(|_| retired_at_ms.abs_diff(now_ms) >= READ_GRACE_MS)
            {
                self.delete_objects(ids).await?;
                transact(self.master, &caller(), |tx| tx.delete::<Retired>(&id)).await?;
            }
        }
        Ok(())
    }

    /// Deletes the objects that no row named during both this sweep and the previous one, such as those of a master
    /// that crashed between a write and its commit. Unlike an object's age, this does not depend on clocks.
    ///
    /// # Errors
    ///
    /// Returns an error if the index or the blob store is unavailable.
    pub async fn sweep(&mut self) -> Result<(), ChunkError> {
        self.unreadable.clear();
        self.master.ready(Consistency::Linearizable).await.map_err(OperationError::from)?;
        let entries = self.entries();

        // The keys include the chunks that cannot be decoded. One that is retired between these reads appears in both.
        let family = format!("{}/", self.family.name);
        let chunks = self.master.replica().with_state(|state| keys::<Chunk>(state, &family));
        let retired = self.retired().await?;
        let ids = chunks.iter().map(|key| &key.id).chain(retired.iter().flat_map(|row| &row.ids));
        let named: BTreeSet<_> = ids.collect();
        let prefix = object::own_prefix(self.master, self.family.name);
        let directories =
            entries.iter().map(|entry| entry.directory()).filter(|name| name.starts_with(&prefix));
        let directories: BTreeSet<_> = directories.collect();
        let mut unnamed = BTreeSet::new();
        for directory in directories {
            let mut objects = self.master.blobs()?.list(Some(&object::path(directory)));
            while let Some(listed) =
                objects.try_next().await.map_err(|cause| ChunkError::blob(directory, cause))?
            {
                let id = format!("{directory}/{}", listed.location.filename().unwrap_or_default());
                if !named.contains(&id) {
                    unnamed.insert(id);
                }
            }
        }
        let orphans = unnamed.intersection(&self.unnamed).cloned().collect();
        self.unnamed = unnamed;
        self.delete_objects(orphans).await
    }

    /// Removes the rows from before a restore or recovery whose objects no longer exist, so that reads succeed again.
    /// Other rows are kept, because a missing object then more likely means that the bucket is misconfigured.
    ///
    /// # Errors
    ///
    /// Returns an error if the index or the blob store is unavailable.
    pub async fn remove_lost(&self) -> Result<(), ChunkError> {
        self.master.ready(Consistency::Linearizable).await.map_err(OperationError::from)?;
        let mut entries = self.entries();
        let prefix = object::own_prefix(self.master, self.family.name);
        entries.retain(|entry| !entry.chunk.id.starts_with(&prefix));
        let checks = stream::iter(entries).map(|entry| async move {
            object::exists(self.master, &entry.chunk.id).await.map(|exists| (!exists).then_some(entry))
        });
        let lost: Vec<_> = checks.buffered(CONCURRENT_REQUESTS).boxed().try_collect().await?;
        let lost: Vec<_> = lost.into_iter().flatten().collect();
        if !lost.is_empty() {
            let family = self.family.name;
            let chunks = lost.len();
            let size_bytes: u64 = lost.iter().map(|entry| entry.size_bytes).sum();
            tracing::warn!(family, chunks, size_bytes, "removing chunks whose objects were not restored");
        }
        self.retire(&lost).await
    }
}
