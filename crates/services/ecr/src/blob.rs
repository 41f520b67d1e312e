//! Blobs, and the links that make them visible in repositories.

use barque_context::{Caller, Consistency, MasterContext};
use barque_service_kit::{Reference, Resource, Stored, Transaction, View, read, transact};
use bytes::Bytes;
use futures::Stream;
use futures::stream::BoxStream;
use std::io;
use std::ops::Range;

use crate::error::EcrError;
use crate::name::Digest;
use crate::stored::{Blob, Link, Repository};
use crate::{HOUR_MS, object, repository};

/// How long a link is kept for a manifest that has yet to be pushed.
const LEASE_MS: u64 = 24 * HOUR_MS;

impl Resource for Blob {
    const KIND: &'static str = "ecr:blob";
    const QUOTA: u32 = 500_000;

    fn id(&self) -> String {
        self.digest.clone()
    }
}

impl Resource for Link {
    const KIND: &'static str = "ecr:link";
    const QUOTA: u32 = 500_000;

    fn id(&self) -> String {
        repository::content_id(&self.repository_uid, &self.digest)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(Blob::key(&self.digest))]
    }
}

impl Blob {
    pub(crate) fn size_bytes(&self) -> u64 {
        object::size_bytes(&self.chunks)
    }

    /// Streams a byte range of the content. The part of the range beyond the end is ignored.
    pub(crate) async fn read(
        &self,
        master: &MasterContext,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, EcrError>>, EcrError> {
        object::read(master, &self.chunks, range).await
    }
}

/// Returns a blob if it is linked to the repository.
pub(crate) fn get(
    view: &View<'_>,
    repository: &Repository,
    digest: &Digest,
) -> Result<Option<Blob>, EcrError> {
    if view.get::<Link>(&repository.content_id(digest.as_str()))?.is_none() {
        return Ok(None);
    }
    Ok(view.get::<Blob>(digest.as_str())?.map(|blob| blob.value))
}

pub(crate) fn find(view: &View<'_>, repository: &Repository, digest: &Digest) -> Result<Blob, EcrError> {
    get(view, repository, digest)?.ok_or_else(|| EcrError::BlobNotFound(digest.to_string()))
}

/// Links an existing blob to a repository, or renews the lease.
pub(crate) fn link(tx: &mut Transaction<'_>, repository: &Repository, digest: &str) -> Result<(), EcrError> {
    let repository_uid = repository::refresh(tx, repository)?.uid;
    let link = Link { repository_uid, digest: digest.to_owned(), leased_until_ms: tx.now().0 + LEASE_MS };
    // Renewing at most once an hour keeps repeated checks out of the log.
    if tx.get::<Link>(&link.id())?.is_none_or(|old| old.leased_until_ms + HOUR_MS < link.leased_until_ms) {
        tx.put(&link)?;
    }
    Ok(())
}

/// Leases a blob of `source` to `target`, so that it outlasts the push of a manifest. The two are equal when a
/// pusher checks for a blob, and differ for a mount. Returns `None` if the client has to upload the blob.
pub(crate) async fn lease(
    master: &MasterContext,
    caller: &Caller,
    source: &Repository,
    target: &Repository,
    digest: &Digest,
) -> Result<Option<Blob>, EcrError> {
    let found = read(master, Consistency::Linearizable, |view| get(view, source, digest)).await?;
    let Some(found) = found else { return Ok(None) };
    if !object::exist(master, &found.chunks).await? {
        return Ok(None);
    }
    transact(master, caller, |tx| {
        let Some(blob) = get(tx, source, digest)? else { return Ok(None) };
        link(tx, target, &blob.digest)?;
        Ok(Some(blob))
    })
    .await
}

/// Stores a whole blob from one stream, verifies its digest and links it to the repository.
pub(crate) async fn put(
    master: &MasterContext,
    caller: &Caller,
    repository: &Repository,
    expected: &Digest,
    content: impl Stream<Item = io::Result<Bytes>> + Send,
) -> Result<Blob, EcrError> {
    let (chunks, digest) = object::write(master, content).await?;
    let blob = Blob { digest: digest.to_string(), chunks };
    let outcome = commit(master, caller, &blob, |tx| {
        expected.verify(&blob.digest)?;
        link(tx, repository, &blob.digest)?;
        find(tx, repository, expected)
    })
    .await;
    object::discard_if_rejected(master, &blob.chunks, outcome).await
}

/// Records written content in one transaction with `refer`, which adds the link or image that retains it. If an
/// intact blob has the same digest, that one is kept and the objects of `blob` are deleted.
pub(crate) async fn commit<T>(
    master: &MasterContext,
    caller: &Caller,
    blob: &Blob,
    mut refer: impl FnMut(&mut Transaction<'_>) -> Result<T, EcrError>,
) -> Result<T, EcrError> {
    let lost = match read(master, Consistency::Stale, |view| view.get::<Blob>(&blob.digest)).await? {
        Some(existing) if !object::exist(master, &existing.chunks).await? => Some(existing),
        Some(_) | None => None,
    };
    let (output, is_duplicate) = transact(master, caller, |tx| {
        let intact = tx.get::<Blob>(&blob.digest)?.filter(|existing| Some(existing) != lost.as_ref());
        if intact.is_none() {
            tx.put(blob)?;
        }
        Ok::<_, EcrError>((refer(tx)?, intact.is_some_and(|intact| intact.chunks != blob.chunks)))
    })
    .await?;
    if is_duplicate {
        object::discard(master, &blob.chunks).await;
    }

    // Until a lost object is deleted, it keeps its alarm raised and makes every backup incomplete.
    if let Some(Stored { value: mut lost, .. }) = lost {
        lost.chunks.retain(|chunk| !blob.chunks.contains(chunk));
        object::discard(master, &lost.chunks).await;
    }
    Ok(output)
}
