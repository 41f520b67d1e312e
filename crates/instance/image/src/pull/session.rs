//! The registry session of one pull, with retries and resumable transfers.

use std::time::Duration;

use barque_outbound::Repository;
use barque_runtime::RegistryCredentials;
use bytes::Bytes;
use oci_client::Reference;
use reqwest::header::{HeaderMap, HeaderValue, RANGE};
use reqwest::{Response, StatusCode};
use serde::Deserialize;
use tokio::sync::mpsc::Sender;

use super::PullOptions;
use super::failure::Failure;
use crate::digest::{self, Verifier};
use crate::{ImageError, platform};

/// Maximum size of a manifest or a configuration. The OCI distribution specification has this limit for manifests.
const DOCUMENT_BYTES_MAX: usize = 4 << 20;
/// Maximum number of attempts after transient errors, and the initial retry backoff, which doubles each time.
const ATTEMPTS_MAX: u32 = 4;
const RETRY_BACKOFF_INITIAL: Duration = Duration::from_millis(500);

pub(super) struct Session<'a> {
    repository: Repository,
    image: &'a Reference,
    user: Option<&'a str>,
    /// Whether a cached image can be used instead. If so, the manifest request is not retried.
    has_fallback: bool,
}

/// An image manifest or an index, distinguished by the members that are present.
#[derive(Deserialize)]
struct Manifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

/// A reference to content in the same repository. The `urls` of a foreign layer are never requested.
#[derive(Deserialize)]
pub(super) struct Descriptor {
    digest: String,
    pub(super) size: u64,
    platform: Option<Box<platform::Platform>>,
}

/// The layers and configuration of an image in a registry.
pub(super) struct Description {
    pub(super) layers: Vec<Descriptor>,
    /// The digest that the reference resolves to. For a multi-platform image, this is the digest of the
    /// manifest list.
    pub(super) digest: String,
    /// The image's configuration.
    pub(super) config: Vec<u8>,
}

impl<'a> Session<'a> {
    pub(super) fn open(
        image: &'a Reference,
        credentials: Option<&'a RegistryCredentials>,
        options: &PullOptions,
        has_fallback: bool,
    ) -> Result<Self, ImageError> {
        let repository = options.registries.repository(image, credentials, options.inactivity_timeout)?;
        let user = credentials.map(|credentials| credentials.user.as_str());
        Ok(Self { repository, image, user, has_fallback })
    }

    /// Fetches the manifest and configuration.
    pub(super) async fn describe(&self) -> Result<Description, ImageError> {
        let mut attempts = 0;
        loop {
            match self.try_describe().await {
                Ok(description) => return Ok(description),
                Err(error) if !self.has_fallback && error.is_transient() && attempts + 1 < ATTEMPTS_MAX => {
                    back_off(&mut attempts).await;
                }
                Err(error) => return Err(error.explain(self.image, self.user)),
            }
        }
    }

    async fn try_describe(&self) -> Result<Description, Failure> {
        let parse = |bytes: &[u8]| {
            serde_json::from_slice::<Manifest>(bytes)
                .map_err(|error| ImageError::malformed("manifest", error))
        };
        let bytes = match self.image.digest() {
            Some(digest) => self.verified_document("manifests", digest).await?,
            None => self.document(&format!("manifests/{}", self.image.tag().unwrap_or_default())).await?,
        };
        let digest = self.image.digest().map_or_else(|| digest::sha256(&bytes), str::to_owned);

        let mut manifest = parse(&bytes)?;
        if let Some(entries) = manifest.manifests.take() {
            let supported = platform::supported(&entries, |entry| entry.platform.as_deref().cloned());
            let entry = supported.first().ok_or(Failure::NoPlatform)?;
            manifest = parse(&self.verified_document("manifests", &entry.digest).await?)?;
        }

        let unsupported =
            || ImageError::malformed("manifest", "it is not an image manifest of schema version 2");
        let config = manifest.config.ok_or_else(unsupported)?;
        let config = self.verified_document("blobs", &config.digest).await?;
        Ok(Description { layers: manifest.layers.unwrap_or_default(), digest, config })
    }

    async fn verified_document(&self, kind: &str, digest: &str) -> Result<Vec<u8>, Failure> {
        let mut verifier = Verifier::new(digest)?;
        let bytes = self.document(&format!("{kind}/{digest}")).await?;
        verifier.update(&bytes);
        verifier.finish()?;
        Ok(bytes)
    }

    async fn document(&self, path: &str) -> Result<Vec<u8>, Failure> {
        let response = self.get(path, HeaderMap::new()).await?;
        Ok(barque_outbound::read(response, DOCUMENT_BYTES_MAX).await?)
    }

    async fn get(&self, path: &str, headers: HeaderMap) -> Result<Response, Failure> {
        let response = self.repository.get(path, headers).await?;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(Failure::of_response(path, response).await)
        }
    }

    /// Sends the bytes of a layer to `chunks`, each exactly once, and resumes interrupted transfers. A closed
    /// channel does not stop the download.
    pub(super) async fn fetch(
        &self,
        layer: &Descriptor,
        chunks: &Sender<Option<Bytes>>,
    ) -> Result<(), ImageError> {
        let verifier = Verifier::new(&layer.digest)?;
        let mut download = Download { chunks, verifier, length: 0, length_max: layer.size };
        let mut attempts = 0;
        loop {
            let length = download.length;
            let Err(error) = self.resume(layer, &mut download).await else {
                return download.verifier.finish();
            };
            if download.length > length {
                attempts = 0;
            }
            if !error.is_transient() || attempts + 1 >= ATTEMPTS_MAX {
                return Err(error.explain(self.image, self.user));
            }
            tracing::info!(image = %self.image, at = download.length, ?error, "layer download interrupted; resuming");
            back_off(&mut attempts).await;
        }
    }

    /// Downloads the remainder of a layer.
    async fn resume(&self, layer: &Descriptor, download: &mut Download<'_>) -> Result<(), Failure> {
        let range = HeaderValue::try_from(format!("bytes={}-", download.length)).ok();
        let headers = range.filter(|_| download.length > 0).into_iter().map(|range| (RANGE, range)).collect();
        let mut response = self.get(&format!("blobs/{}", layer.digest), headers).await?;

        let mut offset = if response.status() == StatusCode::PARTIAL_CONTENT { download.length } else { 0 };
        while let Some(bytes) = response.chunk().await.map_err(barque_outbound::Error::from)? {
            offset += bytes.len() as u64;
            download.advance(offset, bytes).await?;
        }
        Ok(())
    }
}

/// A partially downloaded layer.
struct Download<'a> {
    chunks: &'a Sender<Option<Bytes>>,
    verifier: Verifier<'a>,
    length: u64,
    length_max: u64,
}

impl Download<'_> {
    /// Sends the new part of `bytes`, which end at the offset `end`. A registry that does not support ranges
    /// repeats the start of the layer.
    async fn advance(&mut self, end: u64, bytes: Bytes) -> Result<(), ImageError> {
        if end > self.length_max {
            return Err(ImageError::malformed(
                "layer",
                "the registry sent more data than the manifest specifies",
            ));
        }
        if end > self.length {
            let repeated = bytes.len() - (end - self.length) as usize;
            self.length = end;
            self.verifier.update(&bytes[repeated..]);
            let _ = self.chunks.send(Some(bytes.slice(repeated..))).await;
        }
        Ok(())
    }
}

async fn back_off(attempts: &mut u32) {
    tokio::time::sleep(RETRY_BACKOFF_INITIAL * (1 << *attempts)).await;
    *attempts += 1;
}
