//! Uploads and mounts blobs.

use axum::body::{Body, HttpBody};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use barque_service_kit::transact;

use super::blobs::DIGEST_HEADER;
use super::call::Call;
use super::failure::Failure;
use super::range::parse_chunk_range;
use super::transfer::receive;
use crate::error::EcrError;
use crate::name::{self, Digest};
use crate::stored::{Blob, Repository, Upload};
use crate::{blob, upload};

/// Mounts a blob, stores the whole body as one, or starts an upload.
pub(super) async fn start(call: &Call<'_>, body: Body) -> Result<Response, Failure> {
    let Call { master, caller, parameters, .. } = call;
    let repository = call.repository().await?;
    if let Some((digest, source)) = parameters.mount.as_ref().zip(parameters.from.as_ref()) {
        // A mount that is denied must look like one of an unknown blob. The client uploads the blob instead.
        if let Ok(Some(blob)) = mount(call, source, &repository, &Digest::parse(digest)?).await {
            return Ok(created(call, &blob));
        }
    } else if let Some(digest) = &parameters.digest {
        let digest = Digest::parse(digest)?;
        let _slot = call.upload_slot().await?;
        return Ok(created(call, &blob::put(master, caller, &repository, &digest, receive(body)).await?));
    }
    let upload = transact(master, caller, |tx| upload::start(tx, &repository)).await?;
    Ok(in_progress(call, StatusCode::ACCEPTED, &upload))
}

async fn mount(
    call: &Call<'_>,
    source: &str,
    target: &Repository,
    digest: &Digest,
) -> Result<Option<Blob>, Failure> {
    name::check_repository(source)?;
    let find = async { Ok(call.read(|view, _| crate::repository::find(view, source)).await?) };
    let source = call.authorize(&["ecr:GetDownloadUrlForLayer"], source, find).await?;
    let link = async { Ok(blob::lease(call.master, &call.caller, &source, target, digest).await?) };
    call.authorize(&["ecr:CompleteLayerUpload"], &target.name, link).await
}

pub(super) async fn status(call: &Call<'_>) -> Result<Response, Failure> {
    let upload = call.read(|view, repository| upload::find(view, &repository, &call.route.reference)).await?;
    Ok(in_progress(call, StatusCode::NO_CONTENT, &upload))
}

pub(super) async fn append(call: &Call<'_>, body: Body) -> Result<Response, Failure> {
    let repository = call.repository().await?;
    Ok(in_progress(call, StatusCode::ACCEPTED, &append_body(call, &repository, body).await?))
}

pub(super) async fn complete(call: &Call<'_>, body: Body) -> Result<Response, Failure> {
    let Call { master, caller, route, .. } = call;
    let digest = Digest::parse(call.parameters.digest.as_deref().unwrap_or_default())?;
    let repository = call.repository().await?;
    if !body.is_end_stream() {
        append_body(call, &repository, body).await?;
    }
    let completed = upload::complete(master, caller, &repository, &route.reference, &digest).await;
    if matches!(completed, Err(EcrError::DigestMismatch { .. })) {
        // Clients start over, so the content would only take up space until the upload expires.
        upload::cancel(master, caller, &repository, &route.reference).await?;
    }
    Ok(created(call, &completed?))
}

pub(super) async fn cancel(call: &Call<'_>) -> Result<Response, Failure> {
    upload::cancel(call.master, &call.caller, &call.repository().await?, &call.route.reference).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn append_body(call: &Call<'_>, repository: &Repository, body: Body) -> Result<Upload, Failure> {
    let Call { master, caller, route, .. } = call;
    let length = body.size_hint().exact();
    let offset = call.header(header::CONTENT_RANGE).map(|text| {
        let range =
            parse_chunk_range(text).filter(|range| length.is_none_or(|n| n == range.end - range.start));
        let message = "Content-Range must have the form FIRST-LAST and match the length of the body.";
        let invalid = || Failure::new(StatusCode::RANGE_NOT_SATISFIABLE, "BLOB_UPLOAD_INVALID", message);
        range.map(|range| range.start).ok_or_else(invalid)
    });
    let offset = offset.transpose()?;
    let _slot = call.upload_slot().await?;
    Ok(upload::append(master, caller, repository, &route.reference, offset, receive(body)).await?)
}

/// Returns the `Range` header for an upload of this size. An empty upload has `0-0`, as clients expect.
pub(super) fn received_range(size_bytes: u64) -> String {
    format!("0-{}", size_bytes.saturating_sub(1))
}

fn in_progress(call: &Call<'_>, status: StatusCode, upload: &Upload) -> Response {
    let headers = [
        ("location", format!("/v2/{}/blobs/uploads/{}", call.route.name, upload.uuid)),
        ("range", received_range(upload.size_bytes())),
        ("docker-upload-uuid", upload.uuid.clone()),
    ];
    (status, headers).into_response()
}

fn created(call: &Call<'_>, blob: &Blob) -> Response {
    let location = format!("/v2/{}/blobs/{}", call.route.name, blob.digest);
    (StatusCode::CREATED, [("location", location.as_str()), (DIGEST_HEADER, &blob.digest)]).into_response()
}
