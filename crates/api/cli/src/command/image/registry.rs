//! A client of the installation's image registry. It uses the gRPC connection, so it needs neither a route to the
//! registry's address nor a certificate for it.

use crate::error::Error;
use crate::invoke::{Invoker, text};
use barque_client::Channel;
use barque_identity::authorization::AWS_PATH;
use barque_image::ExportedManifest;
use bytes::Bytes;
use futures::TryStreamExt;
use http::request::Builder;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited, StreamBody};
use indicatif::ProgressBar;
use serde_json::{Value, json};
use std::path::Path;
use tokio_util::io::ReaderStream;
use tonic::body::Body;
use tower::ServiceExt;

/// Size of the reads from a blob's file.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum size of an error document.
const ERROR_BYTES_MAX: usize = 64 << 10;

/// Maximum size of a manifest or an image's configuration.
const DOCUMENT_BYTES_MAX: usize = 8 << 20;
const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";

/// A session with the registry.
pub(crate) struct Registry {
    channel: Channel,
    /// The `HOST:PORT` with which image names begin.
    pub(crate) address: String,
    /// The Basic credentials.
    token: String,
}

impl Registry {
    pub(crate) async fn log_in(channel: Channel) -> Result<Self, Error> {
        let output = Invoker::new(channel.clone()).call("ecr:GetAuthorizationToken", json!({})).await?;
        let member = |name: &str| output["authorizationData"][0][name].as_str().unwrap_or_default();
        let address = crate::connection::host(member("proxyEndpoint")).to_owned();
        Ok(Self { channel, address, token: member("authorizationToken").to_owned() })
    }

    pub(super) async fn has_blob(&self, repository: &str, digest: &str) -> Result<bool, Error> {
        let request = self.request(Method::HEAD, &format!("{repository}/blobs/{digest}"));
        Ok(self.send(request, Body::empty()).await?.status() == StatusCode::OK)
    }

    pub(super) async fn push_blob(
        &self,
        repository: &str,
        (digest, file): (&str, &Path),
        progress: ProgressBar,
    ) -> Result<(), Error> {
        let chunks = ReaderStream::with_capacity(tokio::fs::File::open(file).await?, CHUNK_BYTES);
        let frames = chunks.inspect_ok(move |chunk| progress.inc(chunk.len() as u64));
        let body = Body::new(StreamBody::new(frames.map_ok(http_body::Frame::data)));
        let request = self.request(Method::POST, &format!("{repository}/blobs/uploads/?digest={digest}"));
        expect_created(self.send(request, body).await?, digest).await
    }

    pub(super) async fn push_manifest(
        &self,
        repository: &str,
        reference: &str,
        manifest: &ExportedManifest,
    ) -> Result<(), Error> {
        let request = self.request(Method::PUT, &format!("{repository}/manifests/{reference}"));
        let request = request.header(header::CONTENT_TYPE, &manifest.media_type);
        let body = Body::new(Full::new(Bytes::copy_from_slice(&manifest.bytes)));
        expect_created(self.send(request, body).await?, &format!("the manifest {reference}")).await
    }

    /// Returns the container paths that the image `REPOSITORY[:TAG][@DIGEST]` declares as volumes. Of an image for
    /// several platforms, it reads the first one for Linux.
    pub(crate) async fn image_volumes(&self, path: &str) -> Result<Vec<String>, Error> {
        let repository = path.split([':', '@']).next().unwrap_or_default();
        let version = path.split_once('@').or_else(|| path.split_once(':')).map_or("latest", |(_, it)| it);
        let mut manifest = self.document(&format!("{repository}/manifests/{version}")).await?;

        let mut platforms = manifest["manifests"].as_array().into_iter().flatten();
        if let Some(digest) =
            platforms.find(|it| it["platform"]["os"] == "linux").map(|it| text(&it["digest"]))
        {
            manifest = self.document(&format!("{repository}/manifests/{digest}")).await?;
        }

        let digest = text(&manifest["config"]["digest"]);
        let configuration = self.document(&format!("{repository}/blobs/{digest}")).await?;
        let volumes = configuration["config"]["Volumes"].as_object();
        Ok(volumes.into_iter().flat_map(|volumes| volumes.keys().cloned()).collect())
    }

    async fn document(&self, path: &str) -> Result<Value, Error> {
        let request = self.request(Method::GET, path).header(header::ACCEPT, MANIFEST_TYPES);
        let response = self.send(request, Body::empty()).await?;
        let status = response.status();

        let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX).collect().await;
        let document = body.ok().and_then(|body| serde_json::from_slice(&body.to_bytes()).ok());
        let failure =
            || Error::CheckFailed(format!("failed to read {path}: the registry responded with {status}"));
        document.filter(|_| status == StatusCode::OK).ok_or_else(failure)
    }

    fn request(&self, method: Method, path: &str) -> Builder {
        let request = Request::builder().method(method).uri(format!("{AWS_PATH}/v2/{path}"));
        request.header(header::AUTHORIZATION, format!("Basic {}", self.token))
    }

    async fn send(&self, request: Builder, body: Body) -> Result<Response<Body>, Error> {
        let invalid = |error| Error::Input(format!("failed to build a registry request: {error}"));
        let response = self.channel.clone().oneshot(request.body(body).map_err(invalid)?).await;
        let response = response.map_err(|error| {
            Error::NotReached(format!(
                "the transfer was interrupted: {}; run the command again",
                error.message()
            ))
        })?;
        // The gRPC port itself rejects a request with the HTTP status 200.
        tonic::Status::from_header_map(response.headers()).map_or(Ok(response), |status| Err(status.into()))
    }
}

async fn expect_created(response: Response<Body>, subject: &str) -> Result<(), Error> {
    let status = response.status();
    if status == StatusCode::CREATED {
        return Ok(());
    }
    let body = Limited::new(response.into_body(), ERROR_BYTES_MAX).collect().await;
    let document = body.ok().and_then(|body| serde_json::from_slice::<Value>(&body.to_bytes()).ok());
    let message = document.as_ref().and_then(|document| document["errors"][0]["message"].as_str());
    let cause = message.map_or_else(|| format!("the registry responded with {status}"), str::to_owned);
    Err(Error::CheckFailed(format!("failed to push {subject}: {cause}")))
}
