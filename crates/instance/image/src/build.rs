//! Builds single-layer images from in-memory files, without network access.

use std::collections::BTreeMap;
use std::io;

use barque_runtime::ImageInfo;

use super::config::{ImageConfig, ProcessDefaults, RootFs};
use super::store::{Origin, RefRecord};
use super::{ImageError, ImageStore, digest, platform, reference};

/// A file in an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageFile {
    /// Path inside the image. Parent directories are created.
    pub path: String,
    /// The file contents.
    pub contents: Vec<u8>,
    /// Permission bits, such as `0o755`.
    pub mode: u32,
}

/// The contents and configuration of an image. Equal recipes produce byte-identical images.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageRecipe {
    /// The files of the image's single layer.
    pub files: Vec<ImageFile>,
    /// The entry point, which precedes the command.
    pub entry_point: Vec<String>,
    /// The command.
    pub command: Vec<String>,
    /// Environment variables.
    pub environment: BTreeMap<String, String>,
    /// The working directory; empty means `/`.
    pub working_directory: String,
    /// The user to run as; empty means root.
    pub user: String,
}

impl ImageStore {
    /// Builds a single-layer image and stores it under `name`.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Reference`] if `name` is invalid, [`ImageError::Escape`] if a file's path
    /// escapes the layer, or [`ImageError::Io`] if the store cannot be written.
    pub fn build(&self, name: &str, recipe: &ImageRecipe) -> Result<ImageInfo, ImageError> {
        let _lock = self.lock_shared()?;
        let full_name = reference::normalize(name)?;
        let archive = build_layer(&recipe.files).map_err(|err| ImageError::malformed("recipe", err))?;
        let diff_id = digest::sha256(&archive);
        self.add_layer(&diff_id, archive.as_slice())?;
        let config = ImageConfig {
            architecture: platform::host_architecture().to_owned(),
            os: "linux".to_owned(),
            config: ProcessDefaults {
                user: recipe.user.clone(),
                env: recipe.environment.iter().map(|(name, value)| format!("{name}={value}")).collect(),
                entrypoint: recipe.entry_point.clone(),
                cmd: recipe.command.clone(),
                working_dir: recipe.working_directory.clone(),
                ..ProcessDefaults::default()
            },
            rootfs: RootFs { kind: "layers".to_owned(), diff_ids: vec![diff_id.clone()] },
        };
        let config = serde_json::to_vec(&config).map_err(|err| ImageError::malformed("recipe", err))?;
        let record = RefRecord {
            reference: full_name,
            image_id: digest::sha256(&config),
            manifest_digest: String::new(),
            size_bytes: archive.len() as u64,
            origin: Origin::Local,
            diff_ids: vec![diff_id],
        };
        self.put(&config, &record)?;
        Ok(record.info(name))
    }
}

fn build_layer(files: &[ImageFile]) -> io::Result<Vec<u8>> {
    let mut builder = tar::Builder::new(Vec::new());
    // `/tmp` is world-writable, as on any Unix system.
    append(&mut builder, "tmp/", 0o1777, tar::EntryType::Directory, &[])?;
    for file in files {
        let path = file.path.trim_start_matches('/');
        append(&mut builder, path, file.mode, tar::EntryType::Regular, &file.contents)?;
    }
    builder.into_inner()
}

fn append(
    builder: &mut tar::Builder<Vec<u8>>,
    path: &str,
    mode: u32,
    kind: tar::EntryType,
    contents: &[u8],
) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(contents.len() as u64);
    builder.append_data(&mut header, path, contents)
}
