//! Stores manifests.

use barque_context::{Caller, MasterContext};
use barque_service_kit::{Resource, Transaction, View};
use futures::stream;

use super::get_tag;
use crate::error::EcrError;
use crate::manifest::{Manifest, ManifestError};
use crate::name::Digest;
use crate::stored::{Blob, Image, ImageTag, Repository};
use crate::{HOUR_MS, blob, object, repository};

/// ECR's maximum number of tags per image.
const TAGS_MAX: u64 = 1000;
/// How long lifecycle policies keep an image that was pushed by digest, as the children of an index are.
const LEASE_MS: u64 = HOUR_MS;

/// The source of a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client, which must have pushed all blobs and children.
    Push,
    /// The upstream registry of a pull-through cache. Blobs and children may follow later, and the tag records the
    /// time of the check.
    Upstream,
}

/// The outcome of [`put`].
#[derive(Debug)]
pub(crate) struct Pushed {
    pub(crate) image: Image,
    /// Whether the image or the tag is new.
    pub(crate) is_changed: bool,
}

/// Stores a manifest and points `tag` to it, in one transaction that checks its blobs and children.
pub(crate) async fn put(
    master: &MasterContext,
    caller: &Caller,
    repository: &Repository,
    manifest: &Manifest,
    tag: Option<&str>,
    origin: Origin,
) -> Result<Pushed, EcrError> {
    let (chunks, digest) = object::write(master, stream::iter([Ok(manifest.bytes.clone())])).await?;
    let blob = Blob { digest: digest.to_string(), chunks };
    let outcome = blob::commit(master, caller, &blob, |tx| {
        let repository = repository::refresh(tx, repository)?;
        let new = new_image(tx, &repository, manifest, origin)?;
        let existing = tx.get::<Image>(&new.id())?;
        let mut is_changed = existing.is_none();
        let mut image = existing.map_or(new, |existing| existing.value);
        if tag.is_none() {
            image.leased_until_ms = tx.now().0 + LEASE_MS;
        }
        tx.put(&image)?;
        if let Some(tag) = tag {
            is_changed |= put_tag(tx, &repository, &image, tag, origin)?;
        }
        Ok(Pushed { image, is_changed })
    })
    .await;
    object::discard_if_rejected(master, &blob.chunks, outcome).await
}

/// Checks the manifest's blobs and children, and returns its image.
fn new_image(
    view: &View<'_>,
    repository: &Repository,
    manifest: &Manifest,
    origin: Origin,
) -> Result<Image, EcrError> {
    let check = |digest: &Digest, stated, actual, missing: fn(String) -> EcrError| match actual {
        None if origin == Origin::Push => Err(missing(digest.to_string())),
        Some(actual) if actual != stated => Err(ManifestError::WrongSize(digest.to_string()).into()),
        None | Some(_) => Ok(()),
    };
    for (digest, size_bytes) in &manifest.blobs {
        let actual = blob::get(view, repository, digest)?.map(|blob| blob.size_bytes());
        check(digest, *size_bytes, actual, EcrError::MissingBlob)?;
    }
    let mut image_size_bytes = manifest.layers_size_bytes;
    for (digest, size_bytes) in &manifest.children {
        let child = view.get::<Image>(&repository.content_id(digest.as_str()))?;
        let actual = child.as_ref().map(|child| child.manifest_size_bytes);
        check(digest, *size_bytes, actual, EcrError::MissingChild)?;
        image_size_bytes = image_size_bytes.max(child.map_or(0, |child| child.image_size_bytes));
    }
    Ok(Image {
        repository_uid: repository.uid.clone(),
        digest: manifest.digest.to_string(),
        media_type: manifest.media_type.to_owned(),
        manifest_size_bytes: manifest.bytes.len() as u64,
        image_size_bytes,
        blobs: manifest.blobs.keys().map(Digest::to_string).collect(),
        children: manifest.children.keys().map(Digest::to_string).collect(),
        subject: manifest.subject.as_ref().map(Digest::to_string).unwrap_or_default(),
        artifact_type: manifest.artifact_type.clone().unwrap_or_default(),
        pushed_at_ms: view.now().0,
        leased_until_ms: 0,
    })
}

/// Points a tag to an image. Returns whether it named another image or none.
fn put_tag(
    tx: &mut Transaction<'_>,
    repository: &Repository,
    image: &Image,
    name: &str,
    origin: Origin,
) -> Result<bool, EcrError> {
    let old = get_tag(tx, repository, name)?;
    let is_changed = old.as_ref().is_none_or(|old| old.digest != image.digest);
    if is_changed && old.is_some() && repository.is_tag_immutable(name) {
        return Err(EcrError::ImmutableTag(name.to_owned()));
    }
    if is_changed && image.tags(tx)?.len() as u64 >= TAGS_MAX {
        return Err(EcrError::LimitExceeded { limit: TAGS_MAX, unit: "tags per image" });
    }
    tx.put(&ImageTag {
        repository_uid: repository.uid.clone(),
        name: name.to_owned(),
        digest: image.digest.clone(),
        checked_at_ms: if origin == Origin::Upstream { tx.now().0 } else { 0 },
    })?;
    Ok(is_changed)
}
