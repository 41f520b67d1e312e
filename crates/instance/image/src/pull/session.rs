//! The registry session of one pull, with retries and resumable transfers.

use std::time::Duration;

use barque_runtime::RegistryCredentials;
use bytes::Bytes;
use futures::StreamExt;
use oci_client::client::BlobResponse;
use oci_client::errors::OciDistributionError;
use oci_client::manifest::{OciDescriptor, OciImageManifest};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, RegistryOperation};
use tokio::sync::mpsc::Sender;

use super::PullOptions;
use super::failure::{self, Interruption};
use crate::ImageError;

/// Maximum number of attempts after transient errors, and the initial retry backoff, which doubles each time.
const ATTEMPTS_MAX: u32 = 4;
const RETRY_BACKOFF_INITIAL: Duration = Duration::from_millis(500);

pub(super) struct Session<'a> {
    client: Client,
    image: &'a Reference,
    auth: RegistryAuth,
    /// Whether a cached image can be used instead. If so, the manifest request is not retried.
    has_fallback: bool,
}

/// The manifest and configuration of an image in a registry.
pub(super) struct Description {
    pub(super) manifest: OciImageManifest,
    /// The digest that the reference resolves to. For a multi-platform image, this is the digest of the
    /// manifest list.
    pub(super) digest: String,
    /// The image's configuration.
    pub(super) config: Vec<u8>,
}

impl<'a> Session<'a> {
    pub(super) fn open(
        image: &'a Reference,
        credentials: Option<&RegistryCredentials>,
        options: &PullOptions,
        has_fallback: bool,
    ) -> Result<Self, ImageError> {
        let auth = credentials.map_or(RegistryAuth::Anonymous, |credentials| {
            RegistryAuth::Basic(credentials.user.clone(), credentials.password.clone())
        });
        let client = options.registries.client(image, options.inactivity_timeout);
        let client = client.map_err(|error| failure::explain(image, &auth, &error))?;
        Ok(Self { client, image, auth, has_fallback })
    }

    /// Fetches the manifest and configuration.
    pub(super) async fn describe(&self) -> Result<Description, ImageError> {
        let mut attempts = 0;
        loop {
            match self.try_describe().await {
                Ok(description) => return Ok(description),
                Err(error)
                    if !self.has_fallback && failure::is_transient(&error) && attempts + 1 < ATTEMPTS_MAX =>
                {
                    back_off(&mut attempts).await;
                }
                Err(error) => return Err(self.explain(&error)),
            }
        }
    }

    async fn try_describe(&self) -> Result<Description, OciDistributionError> {
        // Authenticate explicitly. Otherwise the client continues without a token if it is denied one, and
        // later gets a less specific error.
        self.client.auth(self.image, &self.auth, RegistryOperation::Pull).await?;
        let found = self.client.pull_image_manifest_and_list_digest(self.image, &self.auth).await?;
        let (manifest, digest, list_digest) = found;
        let mut config = Vec::new();
        self.client.pull_blob(self.image, &manifest.config, &mut config).await?;
        Ok(Description { manifest, digest: list_digest.unwrap_or(digest), config })
    }

    /// Sends the bytes of a layer to `chunks`, each exactly once, and resumes interrupted transfers. A closed
    /// channel does not stop the download.
    pub(super) async fn fetch(
        &self,
        layer: &OciDescriptor,
        chunks: &Sender<Option<Bytes>>,
    ) -> Result<(), ImageError> {
        let mut download = Download { chunks, length: 0, length_max: u64::try_from(layer.size).unwrap_or(0) };
        let mut attempts = 0;
        loop {
            let length = download.length;
            match self.resume(layer, &mut download).await {
                Ok(()) => return Ok(()),
                Err(Interruption::Local(error)) => return Err(error),
                Err(Interruption::Remote(error)) => {
                    if download.length > length {
                        attempts = 0;
                    }
                    if !failure::is_transient(&error) || attempts + 1 >= ATTEMPTS_MAX {
                        return Err(self.explain(&error));
                    }
                    tracing::info!(image = %self.image, at = download.length, %error, "layer download interrupted; resuming");
                    back_off(&mut attempts).await;
                }
            }
        }
    }

    /// Downloads the remainder of a layer. The client verifies the blob's digest at the end of a complete
    /// response. A layer that is assembled from several responses is verified by its diff ID.
    async fn resume(&self, layer: &OciDescriptor, download: &mut Download<'_>) -> Result<(), Interruption> {
        let (mut stream, mut offset) = if download.length == 0 {
            (self.client.pull_blob_stream(self.image, layer).await?, 0)
        } else {
            match self.client.pull_blob_stream_partial(self.image, layer, download.length, None).await? {
                BlobResponse::Partial(stream) => (stream, download.length),
                BlobResponse::Full(stream) => (stream, 0),
            }
        };
        while let Some(bytes) = stream.next().await {
            let bytes = bytes.map_err(OciDistributionError::from)?;
            offset += bytes.len() as u64;
            download.advance(offset, bytes).await?;
        }
        Ok(())
    }

    fn explain(&self, error: &OciDistributionError) -> ImageError {
        failure::explain(self.image, &self.auth, error)
    }
}

/// A partially downloaded layer.
struct Download<'a> {
    chunks: &'a Sender<Option<Bytes>>,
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
            let _ = self.chunks.send(Some(bytes.slice(repeated..))).await;
        }
        Ok(())
    }
}

async fn back_off(attempts: &mut u32) {
    tokio::time::sleep(RETRY_BACKOFF_INITIAL * (1 << *attempts)).await;
    *attempts += 1;
}
