//! Loads images from `docker save` archives and OCI image layouts, given as optionally compressed tar files.
//!
//! Entries are extracted to numbered files in a staging directory, so names from the archive are never used
//! as paths.

pub(crate) mod export;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use barque_runtime::ImageInfo;
use serde::Deserialize;

use super::config::ImageConfig;
use super::platform::{self, Platform};
use super::store::{Origin, RefRecord};
use super::{ImageError, ImageStore, digest, layer, reference};

/// Maximum size of a manifest or configuration, which is read into memory.
const DOCUMENT_BYTES_MAX: u64 = 8 << 20;
/// Maximum nesting depth of image indexes.
const INDEX_DEPTH_MAX: u32 = 4;

/// One element of `manifest.json` in a `docker save` archive.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerManifest {
    config: String,
    #[serde(default)]
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

/// An OCI index or manifest, distinguished by the fields present.
#[derive(Debug, Deserialize)]
struct OciDocument {
    #[serde(default)]
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    #[serde(default)]
    layers: Vec<Descriptor>,
}

#[derive(Debug, Clone, Deserialize)]
struct Descriptor {
    digest: String,
    #[serde(default)]
    platform: Option<Platform>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

impl ImageStore {
    /// Loads every image in an archive file and returns one entry per image name. If the archive holds a
    /// single image, `name` provides or overrides its name. This call blocks.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Malformed`] if the file is not an image archive, or [`ImageError::Io`] if it
    /// cannot be read or stored.
    pub fn load_archive(&self, file: &Path, name: Option<&str>) -> Result<Vec<ImageInfo>, ImageError> {
        let _lock = self.lock_shared()?;
        let stream = File::open(file).map_err(ImageError::io("failed to open", file))?;
        let staging = self.create_staging_dir()?;
        let result =
            StagedArchive::extract(stream, &staging).and_then(|staged| self.load_staged(&staged, name));
        let _ = fs::remove_dir_all(&staging);
        result
    }

    fn load_staged(&self, staged: &StagedArchive, name: Option<&str>) -> Result<Vec<ImageInfo>, ImageError> {
        let found = if staged.has("manifest.json") {
            staged.docker_images()?
        } else if staged.has("index.json") {
            staged.oci_images()?
        } else {
            let reason = "it has neither manifest.json (`docker save`) nor index.json (OCI layout)";
            return Err(ImageError::malformed("not an image archive", reason));
        };
        let is_single_image = found.len() == 1;
        let mut loaded = Vec::new();
        for image in found {
            let names = match name {
                Some(name) if is_single_image => vec![name.to_owned()],
                _ => image.names.clone(),
            };
            if names.is_empty() {
                let reason = "the archive does not name the image: specify a name";
                return Err(ImageError::malformed("image without a name", reason));
            }
            let (config_bytes, size_bytes) = self.add_layers(staged, &image)?;
            for name in names {
                let record = RefRecord {
                    reference: reference::normalize(&name)?,
                    image_id: digest::sha256(&config_bytes),
                    manifest_digest: image.manifest_digest.clone(),
                    size_bytes,
                    origin: Origin::Local,
                    diff_ids: ImageConfig::parse(&config_bytes)?.rootfs.diff_ids,
                };
                self.put(&config_bytes, &record)?;
                loaded.push(record.info(&name));
            }
        }
        Ok(loaded)
    }

    fn add_layers(&self, staged: &StagedArchive, image: &ArchiveImage) -> Result<(Vec<u8>, u64), ImageError> {
        let config_bytes = staged.document(&image.config)?;
        let config = ImageConfig::parse(&config_bytes)?;
        if config.rootfs.diff_ids.len() != image.layers.len() {
            return Err(ImageError::malformed(
                "image",
                "its configuration and manifest list different numbers of layers",
            ));
        }
        let mut size_bytes = 0;
        for (diff_id, path) in config.rootfs.diff_ids.iter().zip(&image.layers) {
            let file = staged.open(path)?;
            size_bytes += file.metadata().map_or(0, |meta| meta.len());
            self.add_layer(diff_id, file)?;
        }
        Ok((config_bytes, size_bytes))
    }
}

/// An image described by an archive. Paths are entry names within the archive.
struct ArchiveImage {
    names: Vec<String>,
    config: String,
    layers: Vec<String>,
    manifest_digest: String,
}

/// The extracted files of an archive, by entry name.
struct StagedArchive {
    files: BTreeMap<String, PathBuf>,
    links: BTreeMap<String, String>,
}

impl StagedArchive {
    fn extract(stream: impl Read, directory: &Path) -> Result<Self, ImageError> {
        let malformed = |err: io::Error| ImageError::malformed("not an image archive", err);
        let stream = layer::decompress(stream).map_err(malformed)?;
        let mut staged = Self { files: BTreeMap::new(), links: BTreeMap::new() };
        let mut number = 0_u64;
        let reject = |error| ImageError::malformed("not an image archive", error);
        barque_files::entries(stream, reject, |entry| {
            number += 1;
            let name = normalize_name(&entry.path);
            let kind = entry.kind;
            if kind.is_file() {
                let path = directory.join(number.to_string());
                let mut file = File::create(&path).map_err(ImageError::io("failed to create", &path))?;
                io::copy(&mut entry.contents, &mut file).map_err(malformed)?;
                staged.files.insert(name, path);
            } else if kind.is_symlink() || kind.is_hard_link() {
                // Older versions of `docker save` write a repeated layer as a link to its first copy.
                let base = if kind.is_symlink() { Path::new(&name).parent() } else { None };
                staged
                    .links
                    .insert(name.clone(), normalize_name(&base.unwrap_or(Path::new("")).join(&entry.target)));
            }
            Ok(())
        })?;
        Ok(staged)
    }

    fn path(&self, name: &str) -> Option<&PathBuf> {
        self.files.get(name).or_else(|| self.files.get(self.links.get(name)?))
    }

    fn has(&self, name: &str) -> bool {
        self.path(name).is_some()
    }

    fn open(&self, name: &str) -> Result<File, ImageError> {
        let missing = || ImageError::malformed("image archive", format!("file \"{name}\" is missing"));
        let path = self.path(name).ok_or_else(missing)?;
        File::open(path).map_err(ImageError::io("failed to open", path))
    }

    fn document(&self, name: &str) -> Result<Vec<u8>, ImageError> {
        let mut bytes = Vec::new();
        let read = self.open(name)?.take(DOCUMENT_BYTES_MAX).read_to_end(&mut bytes);
        read.map_err(|err| ImageError::malformed("image archive", err))?;
        Ok(bytes)
    }

    fn docker_images(&self) -> Result<Vec<ArchiveImage>, ImageError> {
        let manifests: Vec<DockerManifest> = parse(&self.document("manifest.json")?)?;
        Ok(manifests
            .into_iter()
            .map(|manifest| ArchiveImage {
                names: manifest.repo_tags.unwrap_or_default(),
                config: manifest.config,
                layers: manifest.layers,
                manifest_digest: String::new(),
            })
            .collect())
    }

    fn oci_images(&self) -> Result<Vec<ArchiveImage>, ImageError> {
        let index: OciDocument = parse(&self.document("index.json")?)?;
        let mut images: Vec<ArchiveImage> = Vec::new();
        // Each name has one image, for the best platform.
        for descriptor in supported(&index.manifests) {
            let names: Vec<String> = ["io.containerd.image.name", "org.opencontainers.image.ref.name"]
                .iter()
                .filter_map(|key| descriptor.annotations.get(*key).cloned())
                // Some tools put only the tag here, which is not a usable name.
                .filter(|name| name.contains(['/', ':']))
                .take(1)
                .collect();
            if !names.is_empty() && images.iter().any(|image| image.names == names) {
                continue;
            }
            if let Some(image) = self.oci_image(descriptor, &names, 0)? {
                images.push(image);
            }
        }
        Ok(images)
    }

    fn oci_image(
        &self,
        descriptor: &Descriptor,
        names: &[String],
        depth: u32,
    ) -> Result<Option<ArchiveImage>, ImageError> {
        if depth > INDEX_DEPTH_MAX {
            return Ok(None);
        }
        let bytes = self.document(&blob_name(&descriptor.digest)?)?;
        if digest::sha256(&bytes) != descriptor.digest {
            return Err(ImageError::malformed(
                "manifest",
                format!("content does not match digest {}", descriptor.digest),
            ));
        }
        let document: OciDocument = parse(&bytes)?;
        if let Some(config) = document.config {
            let layers =
                document.layers.iter().map(|layer| blob_name(&layer.digest)).collect::<Result<_, _>>()?;
            return Ok(Some(ArchiveImage {
                names: names.to_vec(),
                config: blob_name(&config.digest)?,
                layers,
                manifest_digest: descriptor.digest.clone(),
            }));
        }
        for inner in supported(&document.manifests) {
            if let Some(image) = self.oci_image(inner, names, depth + 1)? {
                return Ok(Some(image));
            }
        }
        Ok(None)
    }
}

/// Returns the manifests that this host can run, best first.
fn supported(manifests: &[Descriptor]) -> Vec<&Descriptor> {
    platform::supported(manifests, |descriptor| descriptor.platform.clone())
}

fn blob_name(digest: &str) -> Result<String, ImageError> {
    let hex = digest::hex_of(digest)
        .ok_or_else(|| ImageError::malformed("manifest", format!("\"{digest}\" is not a sha256 digest")))?;
    Ok(format!("blobs/sha256/{hex}"))
}

/// Resolves `.` and `..` lexically. The result is used only as a map key.
fn normalize_name(path: &Path) -> String {
    let mut parts: Vec<String> = Vec::new();
    for component in path.components() {
        match component {
            std::path::Component::Normal(part) => parts.push(part.to_string_lossy().into_owned()),
            std::path::Component::ParentDir => {
                parts.pop();
            }
            std::path::Component::CurDir
            | std::path::Component::RootDir
            | std::path::Component::Prefix(_) => {}
        }
    }
    parts.join("/")
}

fn parse<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, ImageError> {
    serde_json::from_slice(bytes).map_err(|err| ImageError::malformed("manifest", err))
}
