//! Lists and describes images, in the order of their digests.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Error, Page, Query, View};
use std::collections::BTreeMap;

use super::images::{identifiers, resolve};
use super::{PAGE_SIZE, access, long, non_empty, registry_id};
use crate::repository;
use crate::shapes::{
    DescribeImagesRequest, DescribeImagesResponse, ImageDetail, ImageFailureCode, ImageIdentifier,
    ImageStatus, ListImagesRequest, ListImagesResponse, TagStatus, code, op,
};
use crate::stored::{Image, Repository};

pub(super) fn has_status(tags: &[String], status: Option<TagStatus>) -> bool {
    match status {
        Some(TagStatus::Tagged) => !tags.is_empty(),
        Some(TagStatus::Untagged) => tags.is_empty(),
        Some(TagStatus::Any) | None => true,
    }
}

/// Returns the images by digest, all of which must exist.
pub(super) fn find_all(
    view: &View<'_>,
    repository: &Repository,
    ids: &[ImageIdentifier],
) -> Result<BTreeMap<String, Image>, Error> {
    let find = |id| match resolve(view, repository, id)? {
        Ok(image) => Ok((image.digest.clone(), image)),
        Err((ImageFailureCode::ImageNotFound | ImageFailureCode::ImageTagDoesNotMatchDigest, reason)) => {
            Err(Error::new(code::IMAGE_NOT_FOUND, reason))
        }
        Err((_, reason)) => Err(Error::invalid(reason)),
    };
    ids.iter().map(find).collect()
}

/// Lists the images from the one in which the previous page ended. The IDs of the page begin with the digest.
fn images_of_page<'v>(
    view: &'v View<'_>,
    repository: &Repository,
    page: &Page,
) -> impl Iterator<Item = Result<Image, Error>> + use<'v> {
    // A proper prefix of a digest sorts just before it.
    let after = page.after().and_then(|id| id.get(..64)).map(|prefix| repository.content_id(prefix));
    view.list::<Image>(&repository.content_id(""), after.as_deref()).map(|image| Ok(image?.value))
}

impl Query for op::ListImages {
    const FIELDS: &'static [&'static str] = &[
        "registryId",
        "repositoryName",
        "filter.tagStatus",
        "filter.imageStatus=ACTIVE",
        "filter.imageStatus=ANY",
        "maxResults",
        "nextToken",
    ];

    fn access(view: &View<'_>, input: &ListImagesRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(view: &View<'_>, input: &ListImagesRequest) -> Result<ListImagesResponse, Error> {
        let repository = repository::find(view, &input.repository_name)?;
        let page =
            Page::new("image-ids", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let status = input.filter.as_ref().and_then(|filter| filter.tag_status);
        let entries = images_of_page(view, &repository, &page).flat_map(|image| {
            let (tags, image) = match image.and_then(|image| Ok((image.tags(view)?, image))) {
                Ok((tags, _)) if !has_status(&tags, status) => return Vec::new(),
                Ok(tagged) => tagged,
                Err(error) => return vec![Err(error)],
            };
            let key = |id: &ImageIdentifier| {
                format!("{} {}", image.digest, id.image_tag.as_deref().unwrap_or_default())
            };
            identifiers(&image, tags).into_iter().map(|id| Ok((key(&id), id))).collect()
        });
        let (image_ids, next_token) = page.fill(entries)?;
        Ok(ListImagesResponse { image_ids: Some(image_ids), next_token })
    }
}

impl Query for op::DescribeImages {
    const FIELDS: &'static [&'static str] = &[
        "registryId",
        "repositoryName",
        "imageIds",
        "filter.tagStatus",
        "filter.imageStatus=ACTIVE",
        "filter.imageStatus=ANY",
        "maxResults",
        "nextToken",
    ];

    fn access(view: &View<'_>, input: &DescribeImagesRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(view: &View<'_>, input: &DescribeImagesRequest) -> Result<DescribeImagesResponse, Error> {
        let repository = repository::find(view, &input.repository_name)?;
        let page = Page::new("images", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let status = input.filter.as_ref().and_then(|filter| filter.tag_status);
        let entry = |image: Image| {
            let tags = image.tags(view)?;
            Ok(has_status(&tags, status)
                .then(|| (image.digest.clone(), describe(view, &repository, image, tags))))
        };
        let images: Box<dyn Iterator<Item = Result<Image, Error>>> = match &input.image_ids {
            Some(ids) => Box::new(find_all(view, &repository, ids)?.into_values().map(Ok)),
            None => Box::new(images_of_page(view, &repository, &page)),
        };
        let (details, next_token) =
            page.fill(images.filter_map(|image| image.and_then(entry).transpose()))?;
        Ok(DescribeImagesResponse { image_details: Some(details), next_token })
    }
}

fn describe(view: &View<'_>, repository: &Repository, image: Image, tags: Vec<String>) -> ImageDetail {
    ImageDetail {
        artifact_media_type: non_empty(&image.artifact_type),
        image_digest: Some(image.digest),
        image_manifest_media_type: Some(image.media_type),
        image_pushed_at: Some(Timestamp::from_ms(image.pushed_at_ms)),
        image_size_in_bytes: Some(long(image.image_size_bytes)),
        image_status: Some(ImageStatus::Active),
        image_tags: (!tags.is_empty()).then_some(tags),
        registry_id: registry_id(view),
        repository_name: Some(repository.name.clone()),
        subject_manifest_digest: non_empty(&image.subject),
        ..ImageDetail::default()
    }
}
