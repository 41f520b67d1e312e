//! Pulls, pushes and deletes manifests.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use barque_service_kit::transact;

use super::blobs::{DIGEST_HEADER, respond};
use super::call::Call;
use super::failure::Failure;
use super::transfer::{collect, receive};
use crate::error::EcrError;
use crate::image::{self, Origin};
use crate::manifest::{self, Manifest};
use crate::name::{self, Digest};
use crate::repository;
use crate::stored::Blob;

/// Returns the tag, or `None` if the reference is a digest.
pub(super) fn tag_of(reference: &str) -> Result<Option<&str>, EcrError> {
    if reference.contains(':') {
        return Digest::parse(reference).map(|_| None);
    }
    name::check_tag(reference).map(|()| Some(reference))
}

pub(super) async fn get(call: &Call<'_>) -> Result<Response, Failure> {
    let reference = &call.route.reference;
    let not_found = || EcrError::ImageNotFound(reference.chars().take(300).collect());
    if matches!(tag_of(reference), Err(EcrError::InvalidTag)) {
        return Err(not_found().into());
    }
    call.registry.cache.import_manifest(call).await?;
    let (image, blob) = call
        .read(|view, repository| {
            let image = image::find(view, &repository, reference)?;
            let blob = view.get::<Blob>(&image.digest)?.ok_or_else(not_found)?;
            Ok((image, blob))
        })
        .await?;
    respond(call, &blob, &image.media_type).await
}

pub(super) async fn put(call: &Call<'_>, body: Body) -> Result<Response, Failure> {
    let Call { master, caller, route, .. } = call;
    let tag = tag_of(&route.reference)?;
    let repository = call.repository().await?;
    let _slot = call.upload_slot().await?;
    let bytes = collect(receive(body), manifest::BYTES_MAX).await.map_err(EcrError::Interrupted)?;
    let manifest = Manifest::parse(bytes, call.header(header::CONTENT_TYPE))?;
    let digest = manifest.digest.as_str();
    if tag.is_none() {
        Digest::parse(&route.reference)?.verify(digest)?;
    }
    image::put(master, caller, &repository, &manifest, tag, Origin::Push).await?;
    let location = format!("/v2/{}/manifests/{digest}", route.name);
    let subject = manifest.subject.as_ref().map(|subject| [("oci-subject", subject.as_str())]);
    let headers = [("location", location.as_str()), (DIGEST_HEADER, digest)];
    Ok((StatusCode::CREATED, headers, subject, ()).into_response())
}

pub(super) async fn delete(call: &Call<'_>) -> Result<Response, Failure> {
    let reference = &call.route.reference;
    transact(call.master, &call.caller, |tx| {
        let repository = repository::find(tx, &call.route.name)?;
        if let Some(tag) = tag_of(reference)? {
            return image::delete_tag(tx, &repository, tag).map(drop);
        }
        let image = image::find(tx, &repository, reference)?;
        image::delete(tx, &image)
    })
    .await?;
    Ok(StatusCode::ACCEPTED.into_response())
}
