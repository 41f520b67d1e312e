//! Puts, gets and deletes images.

use barque_context::Consistency;
use barque_service_kit::{Access, Action, Caller, Context, Error, Mutation, Transaction, View, read};

use super::{Api, access, find_repository, proposer};
use crate::error::EcrError;
use crate::image::{self, Origin};
use crate::manifest::Manifest;
use crate::name::{self, Digest};
use crate::repository;
use crate::shapes::{
    self, BatchDeleteImageRequest, BatchDeleteImageResponse, BatchGetImageRequest, BatchGetImageResponse,
    ImageFailure, ImageFailureCode, ImageIdentifier, PutImageRequest, PutImageResponse, code, op,
};
use crate::stored::{Image, Repository};

/// Maximum total size of the manifests in one response.
const MANIFESTS_BYTES_MAX: u64 = 4 << 20;

/// The reason why a batch skips one image.
pub(super) type Skipped = (ImageFailureCode, String);

/// Returns the image that has the tag, the digest, or both. The outer error fails the whole call.
pub(super) fn resolve(
    view: &View<'_>,
    repository: &Repository,
    id: &ImageIdentifier,
) -> Result<Result<Image, Skipped>, EcrError> {
    let skip = |code, reason: &dyn ToString| Ok(Err((code, reason.to_string())));
    let tag = id.image_tag.as_deref();
    let digest = id.image_digest.as_deref();
    let Some(reference) = tag.or(digest) else {
        return skip(ImageFailureCode::MissingDigestAndTag, &"Specify imageTag, imageDigest or both.");
    };
    if let Some(Err(error)) = tag.map(name::check_tag) {
        return skip(ImageFailureCode::InvalidImageTag, &error);
    }
    if let Some(Err(error)) = digest.map(Digest::parse) {
        return skip(ImageFailureCode::InvalidImageDigest, &error);
    }
    match image::find(view, repository, reference) {
        Ok(image) if digest.is_some_and(|digest| digest != image.digest) => skip(
            ImageFailureCode::ImageTagDoesNotMatchDigest,
            &format!("The tag names the image '{}'.", image.digest),
        ),
        Err(error @ EcrError::ImageNotFound(_)) => skip(ImageFailureCode::ImageNotFound, &error),
        found => found.map(Ok),
    }
}

pub(super) fn identifier(image: &Image, image_tag: Option<String>) -> ImageIdentifier {
    ImageIdentifier { image_digest: Some(image.digest.clone()), image_tag }
}

/// Returns one identifier per tag, or one without a tag if there are none.
pub(super) fn identifiers(image: &Image, tags: Vec<String>) -> Vec<ImageIdentifier> {
    let untagged = tags.is_empty().then_some(None);
    tags.into_iter().map(Some).chain(untagged).map(|tag| identifier(image, tag)).collect()
}

fn failure(id: &ImageIdentifier, (code, reason): Skipped) -> ImageFailure {
    let id = ImageIdentifier { image_digest: id.image_digest.clone(), image_tag: id.image_tag.clone() };
    ImageFailure { failure_code: Some(code), failure_reason: Some(reason), image_id: Some(id) }
}

fn describe(
    context: &Context,
    name: &str,
    image: &Image,
    tag: Option<String>,
    manifest: String,
) -> shapes::Image {
    shapes::Image {
        image_id: Some(identifier(image, tag)),
        image_manifest: Some(manifest),
        image_manifest_media_type: Some(image.media_type.clone()),
        registry_id: Some(context.caller.account.clone()),
        repository_name: Some(name.to_owned()),
    }
}

impl Action<op::PutImage> for Api {
    const FIELDS: &'static [&'static str] = &[
        "registryId",
        "repositoryName",
        "imageManifest",
        "imageManifestMediaType",
        "imageTag",
        "imageDigest",
    ];

    fn access(view: &View<'_>, input: &PutImageRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    async fn run(&self, context: &Context, input: &PutImageRequest) -> Result<PutImageResponse, Error> {
        let name = &input.repository_name;
        let text = &input.image_manifest;
        let tag = input.image_tag.as_deref();
        let manifest = Manifest::parse(text.clone().into(), input.image_manifest_media_type.as_deref());
        let manifest = manifest.map_err(EcrError::from)?;
        tag.map(name::check_tag).transpose()?;
        if let Some(expected) = &input.image_digest {
            let verified = Digest::parse(expected)?.verify(manifest.digest.as_str());
            verified.map_err(|error| Error::new(code::IMAGE_DIGEST_DOES_NOT_MATCH, error.to_string()))?;
        }
        let repository = find_repository(context, name).await?;
        let caller = proposer(context);
        let pushed = image::put(&context.master, &caller, &repository, &manifest, tag, Origin::Push).await?;
        if !pushed.is_changed {
            let tag = tag.map(|tag| format!(" and tag '{tag}'")).unwrap_or_default();
            let message =
                format!("The image with digest '{}'{tag} already exists in the repository.", manifest.digest);
            return Err(Error::new(code::IMAGE_ALREADY_EXISTS, message));
        }
        Ok(PutImageResponse {
            image: Some(describe(context, name, &pushed.image, input.image_tag.clone(), text.clone())),
        })
    }
}

impl Action<op::BatchGetImage> for Api {
    // In ECR, `acceptedMediaTypes` only selects a conversion to Docker's schema 1, which is not supported here.
    const FIELDS: &'static [&'static str] =
        &["registryId", "repositoryName", "imageIds", "acceptedMediaTypes"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &BatchGetImageRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &BatchGetImageRequest,
    ) -> Result<BatchGetImageResponse, Error> {
        let master = &context.master;
        let name = &input.repository_name;
        let resolved: Vec<_> = read(master, Consistency::Linearizable, |view| {
            let repository = repository::find(view, name)?;
            input.image_ids.iter().map(|id| resolve(view, &repository, id)).collect::<Result<_, EcrError>>()
        })
        .await?;
        if resolved.iter().flatten().map(|image| image.manifest_size_bytes).sum::<u64>() > MANIFESTS_BYTES_MAX
        {
            return Err(EcrError::LimitExceeded {
                limit: MANIFESTS_BYTES_MAX,
                unit: "bytes of manifests per call",
            }
            .into());
        }
        let mut images = Vec::new();
        let mut failures = Vec::new();
        for (id, resolved) in input.image_ids.iter().zip(resolved) {
            match resolved {
                Ok(image) => {
                    let manifest = String::from_utf8_lossy(&image.manifest(master).await?).into_owned();
                    images.push(describe(context, name, &image, id.image_tag.clone(), manifest));
                }
                Err(skipped) => failures.push(failure(id, skipped)),
            }
        }
        Ok(BatchGetImageResponse { failures: Some(failures), images: Some(images) })
    }
}

/// Deletes the identifier's tag or, if it has none, its image. Returns what was deleted.
fn delete(
    tx: &mut Transaction<'_>,
    repository: &Repository,
    id: &ImageIdentifier,
) -> Result<Result<Vec<ImageIdentifier>, Skipped>, EcrError> {
    let image = match resolve(tx, repository, id)? {
        Ok(image) => image,
        Err(skipped) => return Ok(Err(skipped)),
    };
    if let Some(tag) = &id.image_tag {
        image::delete_tag(tx, repository, tag)?;
        return Ok(Ok(vec![identifier(&image, Some(tag.clone()))]));
    }
    let tags = image.tags(tx)?;
    match image::delete(tx, &image) {
        Err(error @ EcrError::ReferencedByIndex(_)) => {
            Ok(Err((ImageFailureCode::ImageReferencedByManifestList, error.to_string())))
        }
        deleted => deleted.map(|()| Ok(identifiers(&image, tags))),
    }
}

impl Mutation for op::BatchDeleteImage {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "imageIds"];

    fn access(view: &View<'_>, input: &BatchDeleteImageRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &BatchDeleteImageRequest,
    ) -> Result<BatchDeleteImageResponse, Error> {
        let repository = repository::find(tx, &input.repository_name)?;
        // Indexes go first, so that one call can delete an index together with its children.
        let mut ids: Vec<_> = input.image_ids.iter().collect();
        ids.sort_by_cached_key(
            |id| !matches!(resolve(tx, &repository, id), Ok(Ok(image)) if !image.children.is_empty()),
        );
        let mut image_ids = Vec::new();
        let mut failures = Vec::new();
        for id in ids {
            match delete(tx, &repository, id)? {
                Ok(deleted) => image_ids.extend(deleted),
                Err(skipped) => failures.push(failure(id, skipped)),
            }
        }
        Ok(BatchDeleteImageResponse { failures: Some(failures), image_ids: Some(image_ids) })
    }
}
