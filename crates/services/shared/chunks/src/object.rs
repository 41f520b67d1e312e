//! Names, writes and reads the objects of chunks.

use barque_context::MasterContext;
use bytes::Bytes;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use std::ops::Range;
use std::time::Duration;
use tokio::time::timeout;

use crate::ChunkError;
use crate::block::Builder;
use crate::index::Index;
use crate::stored::Chunk;

/// Maximum duration of an access to one object. The removal of orphans relies on it.
const TIMEOUT: Duration = Duration::from_secs(60);
const ROOT: &str = "chunks";

pub(crate) fn path(id: &str) -> Path {
    format!("{ROOT}/{id}").into()
}

/// Returns the start of the directories that were created since the last restore or recovery.
///
/// A bucket can hold chunks that this state has never known: those written after the backup that it was restored
/// from, or those of another installation. A directory's name is therefore random and is not used again after a
/// restore, and orphans are removed only from the directories that have this prefix and that the index names.
pub(crate) fn own_prefix(master: &MasterContext, family: &str) -> String {
    format!("{family}/{}-", master.replica().consensus().former_cluster_ids().len())
}

/// Writes a durable object, and returns its row at level 0.
pub(crate) async fn write(
    master: &MasterContext,
    family: &str,
    index: &Index,
    mut builder: Builder,
) -> Result<Chunk, ChunkError> {
    let prefix = own_prefix(master, family);
    let now_ms = master.replica().now().0;
    let directory = match index.entries.iter().find(|entry| entry.chunk.id.starts_with(&prefix)) {
        Some(entry) => entry.directory().to_owned(),
        None => format!("{prefix}{:08x}", rand::random::<u32>()),
    };
    let id = format!("{directory}/{now_ms:012x}{:016x}", rand::random::<u64>());
    builder.blocks.sort_by(|(a, _), (b, _)| a.partition.cmp(&b.partition));
    let (blocks, content): (Vec<_>, Vec<Bytes>) = builder.blocks.into_iter().unzip();
    // One buffer, because the embedded store sends each part of a payload as a message.
    let store = master.blobs_for_write().await?;
    let content = content.concat();
    access(&id, store.put(&path(&id), content.into())).await?;
    Ok(Chunk { id, level: 0, created_at_ms: now_ms, appended_at_ms: now_ms, appended_version: 0, blocks })
}

pub(crate) async fn read(master: &MasterContext, id: &str, range: Range<u64>) -> Result<Bytes, ChunkError> {
    let size_bytes = range.end - range.start;
    let content = access(id, master.blobs()?.get_range(&path(id), range)).await?;
    if content.len() as u64 == size_bytes { Ok(content) } else { Err(ChunkError::Undecodable(id.to_owned())) }
}

pub(crate) async fn exists(master: &MasterContext, id: &str) -> Result<bool, ChunkError> {
    match access(id, master.blobs()?.head(&path(id))).await {
        Err(error) if error.lost_chunk().is_some() => Ok(false),
        outcome => outcome.map(|_| true),
    }
}

pub(crate) async fn delete(master: &MasterContext, id: &str) -> Result<(), ChunkError> {
    match access(id, master.blobs()?.delete(&path(id))).await {
        Err(error) if error.lost_chunk().is_some() => Ok(()),
        outcome => outcome,
    }
}

async fn access<T>(
    id: &str,
    request: impl Future<Output = object_store::Result<T>>,
) -> Result<T, ChunkError> {
    let outcome = timeout(TIMEOUT, request).await.map_err(|_| ChunkError::Interrupted)?;
    outcome.map_err(|cause| ChunkError::blob(id, cause))
}
