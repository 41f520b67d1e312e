//! Parses image manifests and indexes, in the formats of OCI and Docker.

use bytes::Bytes;
use serde::Deserialize;
use std::collections::BTreeMap;
use thiserror::Error;

use crate::name::Digest;

/// Maximum size of a manifest.
pub(crate) const BYTES_MAX: usize = 4 << 20;
/// Maximum number of distinct blobs or children, so that an image fits into a row.
const REFERENCES_MAX: usize = 800;
/// Maximum length of a media type, from RFC 6838.
const MEDIA_TYPE_BYTES_MAX: usize = 255;

pub(crate) const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub(crate) const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub(crate) const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
pub(crate) const DOCKER_LIST: &str = "application/vnd.docker.distribution.manifest.list.v2+json";

/// The reason why a manifest is rejected.
#[derive(Debug, Error)]
pub enum ManifestError {
    /// It exceeds 4 MiB.
    #[error("it is larger than {BYTES_MAX} bytes")]
    TooLarge,
    /// It is not JSON, or a field has the wrong type.
    #[error("{0}")]
    Syntax(#[from] serde_json::Error),
    /// It violates the stated rule of the image specification.
    #[error("{0}")]
    Invalid(&'static str),
    /// It has too many layers or children.
    #[error("it refers to more than {REFERENCES_MAX} layers or manifests")]
    TooManyReferences,
    /// It states a wrong size for the content with this digest.
    #[error("the size that it states for {0} is wrong")]
    WrongSize(String),
}

/// A valid manifest or index, with its exact bytes.
#[derive(Debug, Clone)]
pub struct Manifest {
    pub(crate) bytes: Bytes,
    pub(crate) digest: Digest,
    pub(crate) media_type: &'static str,
    /// The sizes of the configuration and the layers, except for layers that clients fetch from elsewhere.
    pub(crate) blobs: BTreeMap<Digest, u64>,
    /// The sizes of the manifests that an index lists.
    pub(crate) children: BTreeMap<Digest, u64>,
    pub(crate) layers_size_bytes: u64,
    pub(crate) subject: Option<Digest>,
    /// `artifactType`, or else the media type of the configuration.
    pub(crate) artifact_type: Option<String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    schema_version: u32,
    media_type: Option<String>,
    artifact_type: Option<String>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
    manifests: Option<Vec<Descriptor>>,
    subject: Option<Descriptor>,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
    size: u64,
}

impl Descriptor {
    fn digest(&self) -> Result<Digest, ManifestError> {
        Digest::parse(&self.digest)
            .map_err(|_| ManifestError::Invalid("every digest must be a SHA-256 digest"))
    }

    /// Returns whether clients skip this layer when they push.
    fn is_foreign(&self) -> bool {
        self.media_type.starts_with("application/vnd.oci.image.layer.nondistributable.")
            || self.media_type.starts_with("application/vnd.docker.image.rootfs.foreign.")
    }
}

impl Manifest {
    /// Parses a manifest. `content_type` is the media type that the client stated beside it, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the manifest is malformed, too large or of an unsupported type.
    pub fn parse(bytes: Bytes, content_type: Option<&str>) -> Result<Self, ManifestError> {
        if bytes.len() > BYTES_MAX {
            return Err(ManifestError::TooLarge);
        }
        // serde also reads a struct from an array, and does not check the encoding of fields that it skips.
        let text = str::from_utf8(&bytes).ok().filter(|text| text.trim_start().starts_with('{'));
        let document: Document =
            serde_json::from_str(text.ok_or(ManifestError::Invalid("it must be a JSON object in UTF-8"))?)?;
        let media_type = document.checked_media_type(content_type)?;
        let Document { artifact_type, config, layers, manifests, subject, annotations, .. } = document;
        let layers = layers.unwrap_or_default();
        let artifact_type = artifact_type.or_else(|| config.as_ref().map(|config| config.media_type.clone()));
        if artifact_type.as_ref().is_some_and(|text| text.len() > MEDIA_TYPE_BYTES_MAX) {
            return Err(ManifestError::Invalid("its artifact type is too long"));
        }
        Ok(Self {
            digest: Digest::of(&bytes),
            bytes,
            media_type,
            blobs: sizes(config.iter().chain(layers.iter().filter(|layer| !layer.is_foreign())))?,
            children: sizes(manifests.iter().flatten())?,
            layers_size_bytes: layers.iter().map(|layer| layer.size).fold(0, u64::saturating_add),
            subject: subject.as_ref().map(Descriptor::digest).transpose()?,
            artifact_type: artifact_type.filter(|text| !text.is_empty()),
            annotations: annotations.unwrap_or_default(),
        })
    }
}

impl Document {
    /// Returns the media type on which the client, the document and its fields agree. Otherwise, clients could read
    /// different images from one digest (CVE-2021-41190).
    fn checked_media_type(&self, content_type: Option<&str>) -> Result<&'static str, ManifestError> {
        if self.schema_version != 2 {
            return Err(ManifestError::Invalid("only schemaVersion 2 is supported"));
        }
        let candidates = match (&self.config, &self.layers, &self.manifests) {
            (Some(_), _, None) => [OCI_MANIFEST, DOCKER_MANIFEST],
            (None, None, Some(_)) => [OCI_INDEX, DOCKER_LIST],
            _ => return Err(ManifestError::Invalid("it must have either config and layers, or manifests")),
        };
        let content_type = content_type.and_then(|text| text.split(';').next()).map(str::trim);
        let stated = [self.media_type.as_deref(), content_type.filter(|text| !text.is_empty())];
        let agreed = candidates.into_iter().find(|each| stated.iter().flatten().all(|stated| stated == each));
        agreed.ok_or(ManifestError::Invalid("its media type is not supported or does not match its content"))
    }
}

fn sizes<'a>(
    descriptors: impl Iterator<Item = &'a Descriptor>,
) -> Result<BTreeMap<Digest, u64>, ManifestError> {
    let mut sizes = BTreeMap::new();
    for descriptor in descriptors {
        if sizes.insert(descriptor.digest()?, descriptor.size).is_some_and(|other| other != descriptor.size) {
            return Err(ManifestError::WrongSize(descriptor.digest.clone()));
        }
        if sizes.len() > REFERENCES_MAX {
            return Err(ManifestError::TooManyReferences);
        }
    }
    Ok(sizes)
}
