//! Images and their tags.
//!
//! An image names its blobs and children in indexes instead of references, because a pull-through cache fetches
//! them only on demand. Transactions that delete either check those indexes.

mod put;

use barque_context::{Consistency, MasterContext};
use barque_service_kit::{IndexEntry, Reference, Resource, StoreError, Stored, Transaction, View, read};
use bytes::Bytes;
use futures::TryStreamExt;

use crate::error::EcrError;
use crate::name::{self, Digest};
use crate::repository::content_id;
use crate::stored::{Blob, Image, ImageTag, Link, Repository};
pub(crate) use put::{Origin, put};

const BY_BLOB: &str = "blob";
const BY_CHILD: &str = "child";
const BY_SUBJECT: &str = "subject";

impl Resource for Image {
    const KIND: &'static str = "ecr:image";

    fn id(&self) -> String {
        content_id(&self.repository_uid, &self.digest)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let entry = |index, digest: &String| IndexEntry::new(index, content_id(&self.repository_uid, digest));
        let blobs = self.blobs.iter().map(|digest| entry(BY_BLOB, digest));
        let children = self.children.iter().map(|digest| entry(BY_CHILD, digest));
        blobs
            .chain(children)
            .chain((!self.subject.is_empty()).then(|| entry(BY_SUBJECT, &self.subject)))
            .collect()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(Blob::key(&self.digest))]
    }
}

impl Resource for ImageTag {
    const KIND: &'static str = "ecr:image-tag";
    const QUOTA: u32 = 500_000;

    fn id(&self) -> String {
        content_id(&self.repository_uid, &self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Image::key(&content_id(&self.repository_uid, &self.digest)))]
    }
}

impl Image {
    /// Returns the image's tags in byte order.
    pub(crate) fn tags(&self, view: &View<'_>) -> Result<Vec<String>, StoreError> {
        view.referrers::<ImageTag>(&Self::key(&self.id()), None).map(|tag| Ok(tag?.value.name)).collect()
    }

    /// Reads the exact bytes of the manifest.
    pub(crate) async fn manifest(&self, master: &MasterContext) -> Result<Bytes, EcrError> {
        let blob = read(master, Consistency::Stale, |view| view.get::<Blob>(&self.digest)).await?;
        let blob = blob.ok_or_else(|| EcrError::ImageNotFound(self.digest.clone()))?;
        let frames: Vec<Bytes> = blob.read(master, 0..u64::MAX).await?.try_collect().await?;
        Ok(frames.concat().into())
    }
}

/// Returns the image that `reference` names. It is a digest if it contains a colon, and a tag otherwise.
pub(crate) fn find(view: &View<'_>, repository: &Repository, reference: &str) -> Result<Image, EcrError> {
    let not_found = || EcrError::ImageNotFound(reference.to_owned());
    let digest = if reference.contains(':') {
        Digest::parse(reference)?.to_string()
    } else {
        get_tag(view, repository, reference)?.ok_or_else(not_found)?.digest
    };
    Ok(view.get::<Image>(&repository.content_id(&digest))?.ok_or_else(not_found)?.value)
}

pub(crate) fn get_tag(
    view: &View<'_>,
    repository: &Repository,
    tag: &str,
) -> Result<Option<ImageTag>, EcrError> {
    name::check_tag(tag)?;
    Ok(view.get::<ImageTag>(&repository.content_id(tag))?.map(|tag| tag.value))
}

/// Lists the tags of a repository in byte order, starting after the tag `after`.
pub(crate) fn list_tags<'v>(
    view: &'v View<'_>,
    repository: &Repository,
    after: Option<&str>,
) -> impl Iterator<Item = Result<Stored<ImageTag>, StoreError>> + use<'v> {
    view.list(&repository.content_id(""), after.map(|tag| repository.content_id(tag)).as_deref())
}

/// Lists the images whose subject is `subject` in the order of their digests, starting after the digest `after`.
pub(crate) fn list_referrers<'v>(
    view: &'v View<'_>,
    repository: &Repository,
    subject: &Digest,
    after: Option<&str>,
) -> impl Iterator<Item = Result<Stored<Image>, StoreError>> + use<'v> {
    let after = after.map(|digest| repository.content_id(digest));
    view.find(BY_SUBJECT, &repository.content_id(subject.as_str()), after.as_deref())
}

/// Returns whether an image of the link's repository uses its blob.
pub(crate) fn uses(view: &View<'_>, link: &Link) -> bool {
    view.find::<Image>(BY_BLOB, &link.id(), None).next().is_some()
}

/// Returns whether an index lists the image with this ID, which need not exist.
pub(crate) fn is_listed(view: &View<'_>, id: &str) -> bool {
    view.find::<Image>(BY_CHILD, id, None).next().is_some()
}

/// Deletes an image with all its tags, unless an index lists it.
pub(crate) fn delete(tx: &mut Transaction<'_>, image: &Image) -> Result<(), EcrError> {
    if let Some(index) = tx.find::<Image>(BY_CHILD, &image.id(), None).next() {
        return Err(EcrError::ReferencedByIndex(index?.value.digest));
    }
    tx.delete::<Image>(&image.id())?;
    Ok(())
}

/// Deletes a tag, and returns its image. As in ECR, the image is deleted with its last tag, unless an index lists it.
pub(crate) fn delete_tag(
    tx: &mut Transaction<'_>,
    repository: &Repository,
    tag: &str,
) -> Result<Image, EcrError> {
    name::check_tag(tag)?;
    let image = find(tx, repository, tag)?;
    tx.delete::<ImageTag>(&repository.content_id(tag))?;
    if image.tags(tx)?.is_empty() && !is_listed(tx, &image.id()) {
        tx.delete::<Image>(&image.id())?;
    }
    Ok(image)
}
