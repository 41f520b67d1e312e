//! Streams content into and out of the blob store.

use barque_context::MasterContext;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryFutureExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, MultipartUpload, ObjectStore, ObjectStoreExt};
use ring::digest::{Context, SHA256};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::error::EcrError;
use crate::name::Digest;
use crate::stored::Chunk;

/// The directory of all objects.
pub(crate) const DIRECTORY: &str = "ecr";
/// Maximum duration of writing one object. Garbage collection relies on it: an object that no row has named for
/// this long will never be committed.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(3 * 3600);
/// The smallest part that S3 accepts. A write holds two parts in memory.
const PART_BYTES: usize = 5 << 20;
/// S3's maximum number of parts.
const PARTS_MAX: u64 = 10_000;

impl Chunk {
    fn path(&self) -> Path {
        Path::from_iter([DIRECTORY, &self.object])
    }
}

pub(crate) fn size_bytes(chunks: &[Chunk]) -> u64 {
    chunks.iter().map(|chunk| chunk.size_bytes).sum()
}

/// Returns the prefix of the names of new objects. It changes with every restore and recovery, so that a cluster
/// recognizes the objects that its predecessor wrote to a shared bucket after the backup.
pub(crate) fn name_prefix(master: &MasterContext) -> String {
    format!("{}-", master.replica().consensus().former_cluster_ids().len())
}

/// Writes `content` to a new, durable object. Returns its chunks, of which empty content has none, and its digest.
pub(crate) async fn write(
    master: &MasterContext,
    content: impl Stream<Item = io::Result<Bytes>> + Send,
) -> Result<(Vec<Chunk>, Digest), EcrError> {
    let parts = Parts { content: content.fuse().boxed(), rest: Bytes::new() };
    let name = format!("{}{:032x}", name_prefix(master), rand::random::<u128>());
    let store = &master.blobs_for_write().await?;
    let written = tokio::time::timeout(WRITE_TIMEOUT, write_object(store, name, parts)).await;
    written.map_err(|elapsed| EcrError::Interrupted(elapsed.into()))?
}

async fn write_object(
    store: &Arc<dyn ObjectStore>,
    name: String,
    mut parts: Parts<'_>,
) -> Result<(Vec<Chunk>, Digest), EcrError> {
    let mut chunk = Chunk { object: name, size_bytes: 0 };
    let first = parts.next().await?;
    let path = chunk.path();
    if first.is_empty() {
        return Ok((Vec::new(), Digest::of(&[])));
    }
    let hasher;
    if first.len() < PART_BYTES {
        chunk.size_bytes = first.len() as u64;
        let put = store.put(&path, first.clone().into()).err_into();
        (hasher, _) = futures::try_join!(hash(Context::new(&SHA256), first), put)?;
    } else {
        let mut upload = store.put_multipart(&path).await?;
        let written = write_parts(&mut *upload, first, parts).await;
        if written.is_err()
            && let Err(error) = upload.abort().await
        {
            tracing::warn!(%path, %error, "failed to abort a multipart upload");
        }
        (hasher, chunk.size_bytes) = written?;
    }
    Ok((vec![chunk], hasher.finish().into()))
}

/// Hashes and stores each part while the next one is received.
async fn write_parts(
    upload: &mut dyn MultipartUpload,
    mut part: Bytes,
    mut parts: Parts<'_>,
) -> Result<(Context, u64), EcrError> {
    let mut hasher = Context::new(&SHA256);
    let mut size_bytes = 0;
    while !part.is_empty() {
        size_bytes += part.len() as u64;
        let limit = PARTS_MAX * PART_BYTES as u64;
        if size_bytes > limit {
            return Err(EcrError::LimitExceeded { limit, unit: "bytes per request" });
        }
        let put = upload.put_part(part.clone().into()).err_into();
        (hasher, (), part) = futures::try_join!(hash(hasher, part), put, parts.next())?;
    }
    upload.complete().await?;
    Ok((hasher, size_bytes))
}

async fn hash(mut hasher: Context, part: Bytes) -> Result<Context, EcrError> {
    let update = move || {
        hasher.update(&part);
        hasher
    };
    tokio::task::spawn_blocking(update).await.map_err(|error| EcrError::Interrupted(error.into()))
}

/// Cuts a stream into parts of [`PART_BYTES`].
struct Parts<'a> {
    content: BoxStream<'a, io::Result<Bytes>>,
    rest: Bytes,
}

impl Parts<'_> {
    /// Returns the next part. Only the last one is shorter, and it is followed by empty ones.
    async fn next(&mut self) -> Result<Bytes, EcrError> {
        // Copying bounds the memory: a small frame can keep a much larger receive buffer alive.
        let mut part = Vec::with_capacity(PART_BYTES);
        while part.len() < PART_BYTES {
            if self.rest.is_empty() {
                let Some(frame) = self.content.next().await else { break };
                self.rest = frame.map_err(EcrError::Interrupted)?;
            }
            part.extend_from_slice(&self.rest.split_to(self.rest.len().min(PART_BYTES - part.len())));
        }
        part.shrink_to_fit();
        Ok(part.into())
    }
}

/// Streams a byte range of the content that `chunks` hold. The first object is opened before this returns, so that
/// an unavailable blob store fails a response before its headers are sent.
pub(crate) async fn read(
    master: &MasterContext,
    chunks: &[Chunk],
    range: Range<u64>,
) -> Result<BoxStream<'static, Result<Bytes, EcrError>>, EcrError> {
    let mut offset = 0;
    let mut pieces = Vec::new();
    for chunk in chunks {
        let piece =
            range.start.saturating_sub(offset)..range.end.saturating_sub(offset).min(chunk.size_bytes);
        pieces.extend((!piece.is_empty()).then(|| (chunk.path(), piece)));
        offset += chunk.size_bytes;
    }
    let store = master.blobs()?;
    let mut opened =
        stream::iter(pieces).then(move |(path, piece)| open(Arc::clone(&store), path, piece)).boxed();
    let first = opened.next().await.transpose()?;
    Ok(stream::iter(first.map(Ok)).chain(opened).try_flatten().err_into().boxed())
}

async fn open(
    store: Arc<dyn ObjectStore>,
    path: Path,
    range: Range<u64>,
) -> object_store::Result<BoxStream<'static, object_store::Result<Bytes>>> {
    let options = GetOptions { range: Some(range.into()), ..GetOptions::default() };
    Ok(store.get_opts(&path, options).await?.into_stream())
}

/// Computes the digest of stored content.
pub(crate) async fn digest(master: &MasterContext, chunks: &[Chunk]) -> Result<Digest, EcrError> {
    let mut content = read(master, chunks, 0..u64::MAX).await?;
    let mut hasher = Context::new(&SHA256);
    while let Some(frame) = content.try_next().await? {
        hasher = hash(hasher, frame).await?;
    }
    Ok(hasher.finish().into())
}

/// Returns whether all objects exist. They may not after the state was restored from a backup.
pub(crate) async fn exist(master: &MasterContext, chunks: &[Chunk]) -> Result<bool, EcrError> {
    for chunk in chunks {
        match master.blobs()?.head(&chunk.path()).await {
            Ok(_) => {}
            Err(object_store::Error::NotFound { .. }) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}

/// Deletes objects that no row names or ever will. Garbage collection deletes those for which this fails.
pub(crate) async fn discard(master: &MasterContext, chunks: &[Chunk]) {
    let Ok(store) = master.blobs() else { return };
    for chunk in chunks {
        if let Err(error) = store.delete(&chunk.path()).await {
            tracing::debug!(object = chunk.object, %error, "failed to delete an unused object");
        }
    }
}

/// Discards newly written objects if the transaction that was to name them has certainly not been committed.
pub(crate) async fn discard_if_rejected<T>(
    master: &MasterContext,
    chunks: &[Chunk],
    outcome: Result<T, EcrError>,
) -> Result<T, EcrError> {
    if !matches!(outcome, Ok(_) | Err(EcrError::Store(_))) {
        discard(master, chunks).await;
    }
    outcome
}
