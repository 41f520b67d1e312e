//! One pull's conversation with a registry, which may break off and go on.

use std::path::Path;
use std::time::Duration;

use barque_runtime::RegistryCredentials;
use futures::StreamExt;
use oci_client::client::BlobResponse;
use oci_client::errors::OciDistributionError;
use oci_client::manifest::{OciDescriptor, OciImageManifest};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, RegistryOperation};
use tokio::fs::File;
use tokio::io::{AsyncSeekExt, AsyncWriteExt};

use super::PullOptions;
use super::failure::{self, Interruption};
use crate::ImageError;

/// How often a registry is asked that does not answer, and the pause after the first time; it doubles.
const TRIES_MAX: u32 = 4;
const PAUSE_MIN: Duration = Duration::from_millis(500);

pub(super) struct Session<'a> {
    client: Client,
    image: &'a Reference,
    auth: RegistryAuth,
    /// Something else is there if the registry does not answer: it is asked only once.
    has_alternative: bool,
}

/// What a registry says of an image.
pub(super) struct Description {
    pub(super) manifest: OciImageManifest,
    /// Of what the image's name stands for: of the list, if there is one manifest for each kind of machine.
    pub(super) digest: String,
    /// The image's configuration.
    pub(super) config: Vec<u8>,
}

impl<'a> Session<'a> {
    pub(super) fn open(
        image: &'a Reference,
        credentials: Option<&RegistryCredentials>,
        options: &PullOptions,
        has_alternative: bool,
    ) -> Result<Self, ImageError> {
        let auth = credentials.map_or(RegistryAuth::Anonymous, |known| {
            RegistryAuth::Basic(known.user.clone(), known.password.clone())
        });
        let client = options.registries.client(image, options.inactivity);
        let client = client.map_err(|error| failure::explain(image, &auth, &error))?;
        Ok(Self { client, image, auth, has_alternative })
    }

    /// Asks for everything but the layers.
    pub(super) async fn describe(&self) -> Result<Description, ImageError> {
        let mut tries = 0;
        loop {
            match self.ask().await {
                Ok(description) => return Ok(description),
                Err(error) if !self.has_alternative && failure::may_pass(&error) && tries + 1 < TRIES_MAX => {
                    pause(&mut tries).await;
                }
                Err(error) => return Err(self.explain(&error)),
            }
        }
    }

    async fn ask(&self) -> Result<Description, OciDistributionError> {
        // The client would go on without a token that it is refused, and be told less of the reason.
        self.client.auth(self.image, &self.auth, RegistryOperation::Pull).await?;
        let found = self.client.pull_image_manifest_and_list_digest(self.image, &self.auth).await?;
        let (manifest, digest, list_digest) = found;
        let mut config = Vec::new();
        self.client.pull_blob(self.image, &manifest.config, &mut config).await?;
        Ok(Description { manifest, digest: list_digest.unwrap_or(digest), config })
    }

    /// Fetches a layer into a new file. Where a transfer breaks off, the next one goes on.
    pub(super) async fn fetch(&self, layer: &OciDescriptor, path: &Path) -> Result<(), ImageError> {
        let file = File::create(path).await.map_err(ImageError::io("cannot make", path))?;
        let mut part = Part { path, file, length: 0, length_max: u64::try_from(layer.size).unwrap_or(0) };
        let mut tries = 0;
        loop {
            let length = part.length;
            match self.go_on(layer, &mut part).await {
                Ok(()) => return Ok(()),
                Err(Interruption::Here(error)) => return Err(error),
                Err(Interruption::There(error)) => {
                    if part.length > length {
                        tries = 0;
                    }
                    if !failure::may_pass(&error) || tries + 1 >= TRIES_MAX {
                        return Err(self.explain(&error));
                    }
                    tracing::info!(image = %self.image, at = part.length, %error, "a transfer broke off and is taken up again");
                    pause(&mut tries).await;
                }
            }
        }
    }

    /// Fetches what is missing of a layer. Its content is checked when it is unpacked, for only there it is whole.
    async fn go_on(&self, layer: &OciDescriptor, part: &mut Part<'_>) -> Result<(), Interruption> {
        let mut stream = if part.length == 0 {
            self.client.pull_blob_stream(self.image, layer).await?
        } else {
            match self.client.pull_blob_stream_partial(self.image, layer, part.length, None).await? {
                BlobResponse::Partial(stream) => stream,
                BlobResponse::Full(stream) => {
                    part.begin_anew().await?;
                    stream
                }
            }
        };
        while let Some(bytes) = stream.next().await {
            part.append(&bytes.map_err(OciDistributionError::from)?).await?;
        }
        Ok(part.file.flush().await.map_err(ImageError::io("cannot write", part.path))?)
    }

    fn explain(&self, error: &OciDistributionError) -> ImageError {
        failure::explain(self.image, &self.auth, error)
    }
}

/// As much of a layer as is here.
struct Part<'a> {
    path: &'a Path,
    file: File,
    length: u64,
    length_max: u64,
}

impl Part<'_> {
    async fn append(&mut self, bytes: &[u8]) -> Result<(), ImageError> {
        self.length += bytes.len() as u64;
        if self.length > self.length_max {
            return Err(ImageError::malformed("layer", "the registry sends more than its manifest says"));
        }
        self.file.write_all(bytes).await.map_err(ImageError::io("cannot write", self.path))
    }

    async fn begin_anew(&mut self) -> Result<(), ImageError> {
        self.length = 0;
        let emptied = async {
            self.file.set_len(0).await?;
            self.file.rewind().await.map(drop)
        };
        emptied.await.map_err(ImageError::io("cannot write", self.path))
    }
}

async fn pause(tries: &mut u32) {
    tokio::time::sleep(PAUSE_MIN * (1 << *tries)).await;
    *tries += 1;
}
