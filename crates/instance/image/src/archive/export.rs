//! Converts an image archive to the blobs and manifests that a registry stores.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::bufread::GzEncoder;
use serde_json::{Value, json};

use super::{ArchiveImage, Descriptor, INDEX_DEPTH_MAX, OciDocument, StagedArchive, blob_name, parse};
use crate::digest::{self, DigestReader};
use crate::{ImageError, layer, reference};

const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG_TYPE: &str = "application/vnd.oci.image.config.v1+json";
const LAYER_TYPE: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// Maximum number of manifests that are visited, which bounds the work for indexes that repeat their entries.
const MANIFESTS_MAX: usize = 1000;

/// An image in the form that is pushed to a registry.
#[derive(Debug, Default)]
pub struct Export {
    /// The files of the layers and configurations, by digest.
    pub blobs: BTreeMap<String, PathBuf>,
    /// The manifests. Each follows those that it lists, so the last one is the image.
    pub manifests: Vec<ExportedManifest>,
}

/// A manifest or index of an [`Export`].
#[derive(Debug)]
pub struct ExportedManifest {
    /// The digest of `bytes`.
    pub digest: String,
    /// The media type.
    pub media_type: String,
    /// The JSON document.
    pub bytes: Vec<u8>,
}

impl Export {
    /// Extracts an archive into the empty `directory`, and returns its only image or else the one called `name`.
    /// This call blocks.
    ///
    /// An OCI layout or a multi-platform image keeps its digest, unless the archive lacks some platforms. The
    /// layers of any other `docker save` archive are compressed, as `docker push` does.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Malformed`] if the archive does not contain the whole image, or [`ImageError::Io`].
    pub fn from_archive(archive: impl Read, name: &str, directory: &Path) -> Result<Self, ImageError> {
        let staged = StagedArchive::extract(archive, directory)?;
        let mut export = Self::default();
        if staged.has("index.json") {
            let index: OciDocument = parse(&staged.document("index.json")?)?;
            let root = select(index.manifests, name, |entry| entry.annotations.values().cloned().collect())?;
            let document: OciDocument = parse(&staged.document(&blob_name(&root.digest)?)?)?;
            if document.config.is_none() || !staged.has("manifest.json") {
                let missing =
                    || ImageError::malformed("image archive", "some of the image's blobs are missing");
                export.add_manifest(&staged, &root, 0, &mut 0)?.then_some(()).ok_or_else(missing)?;
                return Ok(export);
            }
        }
        let image = select(staged.docker_images()?, name, |image| image.names.clone())?;
        export.add_docker_image(&staged, &image, directory)?;
        Ok(export)
    }

    /// Adds a manifest with everything that it lists. Returns false if the archive lacks it or its blobs.
    fn add_manifest(
        &mut self,
        staged: &StagedArchive,
        descriptor: &Descriptor,
        depth: u32,
        visited: &mut usize,
    ) -> Result<bool, ImageError> {
        *visited += 1;
        if depth > INDEX_DEPTH_MAX || *visited > MANIFESTS_MAX {
            return Err(ImageError::malformed("image archive", "it has too many manifests"));
        }
        let name = blob_name(&descriptor.digest)?;
        if !staged.has(&name) {
            return Ok(false);
        }
        let mut bytes = staged.document(&name)?;
        if digest::sha256(&bytes) != descriptor.digest {
            let reason = format!("content does not match digest {}", descriptor.digest);
            return Err(ImageError::malformed("manifest", reason));
        }
        let document: OciDocument = parse(&bytes)?;
        let mut value: Value = parse(&bytes)?;
        let mut blobs = Vec::new();
        for blob in document.config.iter().chain(&document.layers) {
            let Some(path) = staged.path(&blob_name(&blob.digest)?) else { return Ok(false) };
            blobs.push((blob.digest.clone(), path.clone()));
        }
        self.blobs.extend(blobs);
        // `docker save` lists all platforms of an image but includes only those that were pulled.
        let mut entries = Vec::new();
        for (position, child) in document.manifests.iter().enumerate() {
            if self.add_manifest(staged, child, depth + 1, visited)? {
                let mut entry = value["manifests"][position].clone();
                if let (Some(entry), Some(added)) = (entry.as_object_mut(), self.manifests.last()) {
                    entry.insert("digest".to_owned(), json!(added.digest));
                    entry.insert("size".to_owned(), json!(added.bytes.len()));
                }
                entries.push(entry);
            }
        }
        if document.config.is_none() && entries.is_empty() {
            return Ok(false);
        }
        if let Some(listed) = value.get_mut("manifests").filter(|listed| **listed != json!(entries)) {
            *listed = json!(entries);
            bytes = value.to_string().into_bytes();
        }
        let implied_type = if document.config.is_some() { MANIFEST_TYPE } else { INDEX_TYPE };
        self.push_manifest(value["mediaType"].as_str().unwrap_or(implied_type), bytes);
        Ok(true)
    }

    fn add_docker_image(
        &mut self,
        staged: &StagedArchive,
        image: &ArchiveImage,
        directory: &Path,
    ) -> Result<(), ImageError> {
        let config = self.add_blob(staged.open(&image.config)?, CONFIG_TYPE, directory.join("config"))?;
        let mut layers = Vec::new();
        for (position, name) in image.layers.iter().enumerate() {
            let malformed = |error| ImageError::malformed("layer", error);
            let mut file = BufReader::new(staged.open(name)?);
            let compressed: Box<dyn Read> = if file.fill_buf().map_err(malformed)?.starts_with(&[0x1f, 0x8b])
            {
                Box::new(file)
            } else {
                // The output is deterministic, so the registry recognizes a layer that it already has.
                let plain = BufReader::new(layer::decompress(file).map_err(malformed)?);
                Box::new(GzEncoder::new(plain, Compression::new(2)))
            };
            layers.push(self.add_blob(
                compressed,
                LAYER_TYPE,
                directory.join(format!("layer-{position}")),
            )?);
        }
        let manifest =
            json!({"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config, "layers": layers});
        self.push_manifest(MANIFEST_TYPE, manifest.to_string().into_bytes());
        Ok(())
    }

    /// Writes a blob to `path` and returns its descriptor.
    fn add_blob(
        &mut self,
        contents: impl Read,
        media_type: &str,
        path: PathBuf,
    ) -> Result<Value, ImageError> {
        let mut reader = DigestReader::new(contents);
        let written = File::create(&path).and_then(|mut file| io::copy(&mut reader, &mut file));
        let finished = written.and_then(|size| Ok((size, reader.finish()?)));
        let (size, digest) = finished.map_err(ImageError::io("failed to write", &path))?;
        self.blobs.insert(digest.clone(), path);
        Ok(json!({"mediaType": media_type, "digest": digest, "size": size}))
    }

    fn push_manifest(&mut self, media_type: &str, bytes: Vec<u8>) {
        let digest = digest::sha256(&bytes);
        let media_type = media_type.to_owned();
        self.manifests.push(ExportedManifest { digest, media_type, bytes });
    }
}

/// Returns the only image, or else the one that has `name` or its tag among its `names`.
fn select<T>(images: Vec<T>, name: &str, names: impl Fn(&T) -> Vec<String>) -> Result<T, ImageError> {
    let count = images.len();
    let wanted = reference::normalize(name)?;
    let is_wanted = |other: &String| {
        reference::normalize(other).is_ok_and(|other| other == wanted)
            || wanted.ends_with(&format!(":{other}"))
    };
    let found = images.into_iter().find(|image| count == 1 || names(image).iter().any(is_wanted));
    let reason = || format!("none of its {count} images is named \"{name}\"");
    found.ok_or_else(|| ImageError::malformed("image archive", reason()))
}
