//! Uploads, checks and downloads layers.

use barque_context::Consistency;
use barque_service_kit::{Access, Action, Caller, Context, Error, Mutation, Transaction, View, read};
use bytes::Bytes;
use futures::stream;

use super::token::{issue, registry_url};
use super::{Api, access, find_repository, long, proposer};
use crate::error::EcrError;
use crate::name::Digest;
use crate::shapes::{
    BatchCheckLayerAvailabilityRequest, BatchCheckLayerAvailabilityResponse, CompleteLayerUploadRequest,
    CompleteLayerUploadResponse, GetDownloadUrlForLayerRequest, GetDownloadUrlForLayerResponse,
    InitiateLayerUploadRequest, InitiateLayerUploadResponse, Layer, LayerAvailability, LayerFailure,
    LayerFailureCode, UploadLayerPartRequest, UploadLayerPartResponse, code, op,
};
use crate::token::download_audience;
use crate::{HOUR_MS, blob, repository, upload};

/// The part size that is recommended to clients. In base64, it fits into the AWS endpoint's limit of 1 MiB per request.
const PART_BYTES: i64 = 720 << 10;
const DOWNLOAD_URL_LIFETIME_MS: u64 = HOUR_MS;

impl Action<op::BatchCheckLayerAvailability> for Api {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "layerDigests"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &BatchCheckLayerAvailabilityRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &BatchCheckLayerAvailabilityRequest,
    ) -> Result<BatchCheckLayerAvailabilityResponse, Error> {
        let repository = find_repository(context, &input.repository_name).await?;
        let caller = proposer(context);
        let mut layers = Vec::new();
        let mut failures = Vec::new();
        for text in &input.layer_digests {
            let layer_digest = Some(text.clone());
            let Ok(digest) = Digest::parse(text) else {
                let code = if text.is_empty() {
                    LayerFailureCode::MissingLayerDigest
                } else {
                    LayerFailureCode::InvalidLayerDigest
                };
                let failure_reason = Some(EcrError::InvalidDigest.to_string());
                failures.push(LayerFailure { failure_code: Some(code), failure_reason, layer_digest });
                continue;
            };
            // The client skips an available layer, so it must outlast garbage collection until PutImage.
            let blob = blob::lease(&context.master, &caller, &repository, &repository, &digest).await?;
            let availability =
                if blob.is_some() { LayerAvailability::Available } else { LayerAvailability::Unavailable };
            let layer_size = blob.map(|blob| long(blob.size_bytes()));
            layers.push(Layer {
                layer_availability: Some(availability),
                layer_digest,
                layer_size,
                media_type: None,
            });
        }
        Ok(BatchCheckLayerAvailabilityResponse { failures: Some(failures), layers: Some(layers) })
    }
}

impl Mutation for op::InitiateLayerUpload {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName"];

    fn access(view: &View<'_>, input: &InitiateLayerUploadRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &InitiateLayerUploadRequest,
    ) -> Result<InitiateLayerUploadResponse, Error> {
        let repository = repository::find(tx, &input.repository_name)?;
        let upload = upload::start(tx, &repository)?;
        Ok(InitiateLayerUploadResponse { part_size: Some(PART_BYTES), upload_id: Some(upload.uuid) })
    }
}

impl Action<op::UploadLayerPart> for Api {
    const FIELDS: &'static [&'static str] =
        &["registryId", "repositoryName", "uploadId", "partFirstByte", "partLastByte", "layerPartBlob"];

    fn access(view: &View<'_>, input: &UploadLayerPartRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &UploadLayerPartRequest,
    ) -> Result<UploadLayerPartResponse, Error> {
        let part = &input.layer_part_blob.0;
        let stated_bytes = i128::from(input.part_last_byte) - i128::from(input.part_first_byte) + 1;
        let is_consistent = !part.is_empty() && usize::try_from(stated_bytes) == Ok(part.len());
        let offset = u64::try_from(input.part_first_byte).ok().filter(|_| is_consistent).ok_or_else(|| {
            let message = format!(
                "partFirstByte and partLastByte must be the offsets of the first and last of the part's {} bytes.",
                part.len()
            );
            Error::new(code::INVALID_LAYER_PART, message)
        })?;
        let repository = find_repository(context, &input.repository_name).await?;
        let caller = proposer(context);
        let content = stream::iter([Ok(Bytes::copy_from_slice(part))]);
        upload::append(&context.master, &caller, &repository, &input.upload_id, Some(offset), content)
            .await?;
        Ok(UploadLayerPartResponse {
            last_byte_received: Some(input.part_last_byte),
            registry_id: Some(context.caller.account.clone()),
            repository_name: Some(repository.name),
            upload_id: Some(input.upload_id.clone()),
        })
    }
}

impl Action<op::CompleteLayerUpload> for Api {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "uploadId", "layerDigests"];

    fn access(view: &View<'_>, input: &CompleteLayerUploadRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &CompleteLayerUploadRequest,
    ) -> Result<CompleteLayerUploadResponse, Error> {
        let [digest] = input.layer_digests.as_slice() else {
            return Err(Error::invalid("layerDigests must contain exactly one digest."));
        };
        let digest = Digest::parse(digest)?;
        let master = &context.master;
        let uuid = &input.upload_id;
        let repository = find_repository(context, &input.repository_name).await?;
        let upload = read(master, Consistency::Stale, |view| upload::find(view, &repository, uuid)).await?;
        if upload.chunks.is_empty() {
            return Err(Error::new(
                code::EMPTY_UPLOAD,
                "The upload has no parts. Call UploadLayerPart first.",
            ));
        }
        let blob = upload::complete(master, &proposer(context), &repository, uuid, &digest).await?;
        Ok(CompleteLayerUploadResponse {
            layer_digest: Some(blob.digest),
            registry_id: Some(context.caller.account.clone()),
            repository_name: Some(repository.name),
            upload_id: Some(upload.uuid),
        })
    }
}

impl Action<op::GetDownloadUrlForLayer> for Api {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "layerDigest"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &GetDownloadUrlForLayerRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &GetDownloadUrlForLayerRequest,
    ) -> Result<GetDownloadUrlForLayerResponse, Error> {
        let name = &input.repository_name;
        let digest = Digest::parse(&input.layer_digest)?;
        let find = |view: &View<'_>| blob::find(view, &repository::find(view, name)?, &digest);
        let blob = read(&context.master, Consistency::Linearizable, find).await?;
        let (token, _) = issue(context, &download_audience(name, &digest), DOWNLOAD_URL_LIFETIME_MS)?;
        let download_url = format!("{}/v2/{name}/blobs/{digest}?token={token}", registry_url(context));
        Ok(GetDownloadUrlForLayerResponse {
            download_url: Some(download_url),
            layer_digest: Some(blob.digest),
        })
    }
}
