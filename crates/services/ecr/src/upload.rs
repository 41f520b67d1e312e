//! Blob uploads. An upload is a row of its own, so any master can continue it and uploads never conflict.

use barque_context::{Caller, Consistency, MasterContext};
use barque_service_kit::{Resource, Transaction, View, read, transact};
use bytes::Bytes;
use futures::Stream;
use std::io;

use crate::error::EcrError;
use crate::name::Digest;
use crate::stored::{Blob, Repository, Upload};
use crate::{HOUR_MS, blob, object, repository};

/// How long an idle upload is kept.
const IDLE_MS: u64 = 24 * HOUR_MS;
/// ECR's maximum number of parts per layer.
const CHUNKS_MAX: u64 = 4200;

impl Resource for Upload {
    const KIND: &'static str = "ecr:upload";

    fn id(&self) -> String {
        self.uuid.clone()
    }
}

impl Upload {
    pub(crate) fn size_bytes(&self) -> u64 {
        object::size_bytes(&self.chunks)
    }

    /// Checks that a chunk which begins at `offset` continues the upload.
    pub(crate) fn check_offset(&self, offset: u64) -> Result<(), EcrError> {
        let size_bytes = self.size_bytes();
        (offset == size_bytes).then_some(()).ok_or(EcrError::InvalidOffset { size_bytes })
    }
}

pub(crate) fn start(tx: &mut Transaction<'_>, repository: &Repository) -> Result<Upload, EcrError> {
    let repository_uid = repository::refresh(tx, repository)?.uid;
    let expires_at_ms = tx.now().0 + IDLE_MS;
    let upload = Upload { uuid: tx.uuid(), repository_uid, expires_at_ms, ..Upload::default() };
    tx.put(&upload)?;
    Ok(upload)
}

pub(crate) fn find(view: &View<'_>, repository: &Repository, uuid: &str) -> Result<Upload, EcrError> {
    let upload = view.get::<Upload>(uuid)?.filter(|upload| upload.repository_uid == repository.uid);
    Ok(upload.ok_or(EcrError::UploadNotFound)?.value)
}

/// Appends `content` to an upload as one chunk, entirely or not at all. `offset` is where the client says that the
/// chunk begins.
pub(crate) async fn append(
    master: &MasterContext,
    caller: &Caller,
    repository: &Repository,
    uuid: &str,
    offset: Option<u64>,
    content: impl Stream<Item = io::Result<Bytes>> + Send,
) -> Result<Upload, EcrError> {
    let before = read(master, Consistency::Linearizable, |view| find(view, repository, uuid)).await?;
    let offset = offset.unwrap_or_else(|| before.size_bytes());
    before.check_offset(offset)?;
    let (chunks, digest) = object::write(master, content).await?;
    if chunks.is_empty() {
        return Ok(before);
    }
    let outcome = transact(master, caller, |tx| {
        let mut upload = find(tx, repository, uuid)?;
        upload.check_offset(offset)?;
        if upload.chunks.len() as u64 >= CHUNKS_MAX {
            return Err(EcrError::LimitExceeded { limit: CHUNKS_MAX, unit: "parts per layer" });
        }
        // ring cannot resume a hash on another master, but without SHA instructions it is much faster than the
        // libraries that can. Common clients send one chunk, so only other uploads are read again on completion.
        upload.digest = if offset == 0 { digest.to_string() } else { String::new() };
        upload.chunks.extend(chunks.iter().cloned());
        upload.expires_at_ms = tx.now().0 + IDLE_MS;
        tx.put(&upload)?;
        Ok(upload)
    })
    .await;
    object::discard_if_rejected(master, &chunks, outcome).await
}

/// Verifies an upload and turns it into a blob of the repository. A wrong digest leaves the upload unchanged.
pub(crate) async fn complete(
    master: &MasterContext,
    caller: &Caller,
    repository: &Repository,
    uuid: &str,
    expected: &Digest,
) -> Result<Blob, EcrError> {
    let upload = read(master, Consistency::Linearizable, |view| find(view, repository, uuid)).await?;
    let Upload { mut digest, chunks, .. } = upload;
    if digest.is_empty() {
        digest = object::digest(master, &chunks).await?.to_string();
    }
    expected.verify(&digest)?;
    let blob = Blob { digest, chunks };
    blob::commit(master, caller, &blob, |tx| {
        find(tx, repository, uuid)?.check_offset(blob.size_bytes())?;
        tx.delete::<Upload>(uuid)?;
        blob::link(tx, repository, &blob.digest)?;
        blob::find(tx, repository, expected)
    })
    .await
}

/// Deletes an upload and its content.
pub(crate) async fn cancel(
    master: &MasterContext,
    caller: &Caller,
    repository: &Repository,
    uuid: &str,
) -> Result<(), EcrError> {
    let upload = transact(master, caller, |tx| {
        let upload = find(tx, repository, uuid)?;
        tx.delete::<Upload>(uuid)?;
        Ok::<_, EcrError>(upload)
    })
    .await?;
    object::discard(master, &upload.chunks).await;
    Ok(())
}
