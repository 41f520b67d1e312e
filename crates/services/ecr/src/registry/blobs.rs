//! Downloads and deletes blobs.

use axum::body::Body;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use barque_service_kit::{Resource, transact};

use super::call::Call;
use super::failure::Failure;
use super::range::ByteRange;
use crate::error::EcrError;
use crate::name::Digest;
use crate::stored::{Blob, Link};
use crate::{blob, image, repository};

pub(super) const DIGEST_HEADER: &str = "docker-content-digest";

pub(super) async fn get(call: &Call<'_>) -> Result<Response, Failure> {
    let digest = Digest::parse(&call.route.reference)?;
    let (mut found, repository) =
        call.read(|view, repository| Ok((blob::get(view, &repository, &digest)?, repository))).await?;
    let is_head = call.parts.method == Method::HEAD;
    if found.is_none() {
        let imported = call.registry.cache.import_blob(&repository, &digest).await;
        // A client that pushes must get a 404, and upload the blob, even if the upstream registry is down.
        found = if is_head { imported.unwrap_or_default() } else { imported? };
    } else if is_head {
        // A client that pushes skips the blob, so it must outlast garbage collection until the manifest arrives.
        found = blob::lease(call.master, &call.caller, &repository, &repository, &digest).await?;
    }
    let blob = found.ok_or_else(|| EcrError::BlobNotFound(digest.to_string()))?;
    respond(call, &blob, "application/octet-stream").await
}

/// Responds to a GET or HEAD request with a blob, or with the range of it that the request selects.
pub(super) async fn respond(call: &Call<'_>, blob: &Blob, media_type: &str) -> Result<Response, Failure> {
    let size_bytes = blob.size_bytes();
    let tag = format!("\"{}\"", blob.digest);
    let is_head = call.parts.method == Method::HEAD;
    let is_applicable = !is_head && call.header(header::IF_RANGE).is_none_or(|expected| expected == tag);
    let selected = call.header(header::RANGE).filter(|_| is_applicable).unwrap_or_default();
    let (status, content_range, range) = match ByteRange::parse(selected, size_bytes) {
        ByteRange::Whole => (StatusCode::OK, None, 0..size_bytes),
        ByteRange::Partial(range) => {
            let value = format!("bytes {}-{}/{size_bytes}", range.start, range.end - 1);
            (StatusCode::PARTIAL_CONTENT, Some([(header::CONTENT_RANGE, value)]), range)
        }
        ByteRange::Unsatisfiable => {
            let message = format!("The range is outside the content, which has {size_bytes} bytes.");
            let failure = Failure::new(StatusCode::RANGE_NOT_SATISFIABLE, "SIZE_INVALID", message);
            return Err(failure.with_header("content-range", format!("bytes */{size_bytes}")));
        }
    };
    let length = (range.end - range.start).to_string();
    let body = if is_head { Body::empty() } else { call.send(blob, range).await? };
    let headers = [
        ("content-type", media_type),
        ("content-length", &length),
        ("accept-ranges", "bytes"),
        ("etag", &tag),
        (DIGEST_HEADER, &blob.digest),
    ];
    Ok((status, headers, content_range, body).into_response())
}

/// Removes a blob that no image uses from the repository. Garbage collection then frees its space.
pub(super) async fn delete(call: &Call<'_>) -> Result<Response, Failure> {
    let digest = Digest::parse(&call.route.reference)?;
    transact(call.master, &call.caller, |tx| {
        let id = repository::find(tx, &call.route.name)?.content_id(digest.as_str());
        let link = tx.get::<Link>(&id)?.ok_or_else(|| EcrError::BlobNotFound(digest.to_string()))?;
        if image::uses(tx, &link) {
            let message = "The blob is part of an image. Delete the image first.";
            return Err(Failure::new(StatusCode::METHOD_NOT_ALLOWED, "UNSUPPORTED", message));
        }
        tx.delete::<Link>(&link.id())?;
        Ok(StatusCode::ACCEPTED.into_response())
    })
    .await
}
