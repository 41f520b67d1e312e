//! On-disk storage of image references, layers and leases.

mod usage;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use barque_runtime::ImageInfo;
use oci_client::Reference;
use rand::Rng;
use serde::{Deserialize, Serialize};

use super::config::ImageConfig;
use super::digest::{self, DigestReader};
use super::{ImageError, layer, pipe, reference};

/// Number of hexadecimal digest digits in a layer's directory name. 128 bits are short enough for 125 layers
/// to fit in the single page of overlayfs mount options.
const LAYER_NAME_DIGITS: usize = 32;

/// An image store in a directory. It is cheap to clone and safe to share between processes.
#[derive(Debug, Clone)]
pub struct ImageStore {
    root: PathBuf,
}

/// The origin of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Origin {
    /// Pulled from a registry.
    Registry,
    /// Loaded from an archive or built locally.
    Local,
}

/// The image that a reference resolves to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RefRecord {
    pub(crate) reference: String,
    pub(crate) image_id: String,
    pub(crate) manifest_digest: String,
    pub(crate) size_bytes: u64,
    pub(crate) origin: Origin,
    /// The `sha256:` digest of each uncompressed layer, lowest first.
    pub(crate) diff_ids: Vec<String>,
}

impl RefRecord {
    /// Returns the image's description under the reference that the caller used.
    pub(crate) fn info(&self, reference: &str) -> ImageInfo {
        ImageInfo {
            reference: reference.to_owned(),
            image_id: self.image_id.clone(),
            digest: if self.origin == Origin::Registry {
                self.manifest_digest.clone()
            } else {
                String::new()
            },
            size_bytes: self.size_bytes,
        }
    }
}

/// A stored image that is ready to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredImage {
    /// The image's ID, digest and size.
    pub info: ImageInfo,
    /// The image configuration.
    pub config: ImageConfig,
    /// Directory names in [`ImageStore::layers_dir`], lowest first, without duplicates.
    pub layers: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Lease {
    owner: PathBuf,
    layers: Vec<String>,
}

impl ImageStore {
    /// Opens or creates the store in `root`, and removes partially unpacked layers left by a crash.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Io`] if the directory is unusable, or [`ImageError::Owner`] if it belongs to
    /// another user.
    pub fn open(root: impl Into<PathBuf>) -> Result<Self, ImageError> {
        let store = Self { root: root.into() };
        for dir in ["blobs/sha256", "refs", "layers", "leases"] {
            let dir = store.root.join(dir);
            fs::create_dir_all(&dir).map_err(ImageError::io("failed to create", &dir))?;
        }
        store.check_owner()?;
        let lock = store.lock_file()?;
        // Partially unpacked layers are orphans only if no other process is unpacking.
        if lock.try_lock().is_ok() {
            for entry in read_dir(&store.layers_dir())? {
                if entry.file_name().is_some_and(|name| name.to_string_lossy().starts_with(".tmp-")) {
                    let _ = fs::remove_dir_all(entry);
                }
            }
        }
        Ok(store)
    }

    /// Checks that this user owns the store. Layers unpacked by an unprivileged user lack file ownership and
    /// use different attributes, so root cannot use them.
    fn check_owner(&self) -> Result<(), ImageError> {
        let layers = self.layers_dir();
        let owner = fs::metadata(&layers).map_err(ImageError::io("failed to stat", &layers))?.uid();
        if owner == rustix::process::geteuid().as_raw() {
            return Ok(());
        }
        Err(ImageError::Owner { path: self.root.clone(), owner })
    }

    /// Returns the directory that contains the unpacked layers.
    #[must_use]
    pub fn layers_dir(&self) -> PathBuf {
        self.root.join("layers")
    }

    /// Returns the image with this name, or `None` if it is not stored.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Reference`] if the name is invalid, or [`ImageError::Io`] or
    /// [`ImageError::Malformed`] if the store is corrupt.
    pub fn get(&self, name: &str) -> Result<Option<StoredImage>, ImageError> {
        let Some(record) = self.record(&reference::normalize(name)?)? else { return Ok(None) };
        let config = ImageConfig::parse(&self.blob(&record.image_id)?)?;
        Ok(Some(StoredImage { info: record.info(name), config, layers: layer_stack(&record.diff_ids) }))
    }

    /// Lists all stored images, sorted by reference.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Io`] if the store cannot be read.
    pub fn list(&self) -> Result<Vec<ImageInfo>, ImageError> {
        let mut images: Vec<_> =
            self.records()?.into_iter().map(|record| record.info(&record.reference)).collect();
        images.sort_by(|a, b| a.reference.cmp(&b.reference));
        Ok(images)
    }

    /// Removes a reference and every layer that no other reference or live lease uses. Returns `false` if the
    /// reference did not exist.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Reference`] if the name is invalid, or [`ImageError::Io`] if the store cannot be
    /// locked or modified.
    pub fn remove(&self, name: &str) -> Result<bool, ImageError> {
        let lock = self.lock_file()?;
        lock.lock().map_err(ImageError::io("failed to lock", &self.root))?;
        self.remove_locked(name)
    }

    /// Removes a reference and its unshared content. The caller must hold the exclusive lock.
    fn remove_locked(&self, name: &str) -> Result<bool, ImageError> {
        let path = self.ref_path(&reference::normalize(name)?);
        let removed = match fs::remove_file(&path) {
            Ok(()) => true,
            Err(err) if err.kind() == io::ErrorKind::NotFound => false,
            Err(err) => return Err(ImageError::io("failed to remove", &path)(err)),
        };
        self.collect_garbage()?;
        Ok(removed)
    }

    /// Protects the layers of an image from removal for as long as the directory `owner` exists.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::NotFound`] if a layer has been removed, or [`ImageError::Io`] if the lease
    /// cannot be written.
    pub fn lease(&self, id: &str, owner: &Path, image: &StoredImage) -> Result<(), ImageError> {
        let lock = self.lock_file()?;
        lock.lock_shared().map_err(ImageError::io("failed to lock", &self.root))?;
        if image.layers.iter().any(|layer| !self.layers_dir().join(layer).is_dir()) {
            return Err(ImageError::NotFound(image.info.reference.clone()));
        }
        let lease = Lease { owner: owner.to_owned(), layers: image.layers.clone() };
        self.write_json(&self.root.join("leases").join(format!("{id}.json")), &lease)
    }

    /// Releases a lease, if it exists.
    pub fn release(&self, id: &str) {
        let _ = fs::remove_file(self.root.join("leases").join(format!("{id}.json")));
    }

    /// Unpacks a layer unless it is already stored. `stream` may be compressed. The layer is stored only if the
    /// stream ends without an error.
    pub(crate) fn add_layer(&self, diff_id: &str, stream: impl Read + Send) -> Result<(), ImageError> {
        let Some(target) = self.layer_path(diff_id) else {
            return Err(ImageError::malformed("layer", format!("\"{diff_id}\" is not a sha256 digest")));
        };
        if target.is_dir() {
            return Ok(());
        }
        let staging = self.create_staging_dir()?;
        let result = Self::unpack_verified(diff_id, stream, &staging.join("layer"), &target);
        let _ = fs::remove_dir_all(&staging);
        result
    }

    fn unpack_verified(
        diff_id: &str,
        stream: impl Read + Send,
        temporary: &Path,
        target: &Path,
    ) -> Result<(), ImageError> {
        fs::create_dir(temporary).map_err(ImageError::io("failed to create", temporary))?;
        let actual = pipe::with_decompressed(stream, |uncompressed| {
            let mut uncompressed = DigestReader::new(uncompressed);
            layer::unpack(temporary, &mut uncompressed, layer::Privileges::current())?;
            uncompressed.finish().map_err(|err| ImageError::malformed("layer", err))
        })?;
        if actual != diff_id {
            return Err(ImageError::malformed(
                "layer",
                format!("content digest is {actual}, expected {diff_id}"),
            ));
        }
        let directory = File::open(temporary).map_err(ImageError::io("failed to open", temporary))?;
        rustix::fs::syncfs(&directory)
            .map_err(|err| ImageError::io("failed to sync", temporary)(err.into()))?;
        match fs::rename(temporary, target) {
            Ok(()) => Ok(()),
            // Another pull stored the same layer first.
            Err(_) if target.is_dir() => Ok(()),
            Err(err) => Err(ImageError::io("failed to rename", temporary)(err)),
        }
    }

    /// Returns whether a layer is stored.
    pub(crate) fn has_layer(&self, diff_id: &str) -> bool {
        self.layer_path(diff_id).is_some_and(|path| path.is_dir())
    }

    /// Stores the configuration and reference record of an image whose layers are all present.
    pub(crate) fn put(&self, config: &[u8], record: &RefRecord) -> Result<(), ImageError> {
        if let Some(missing) = record.diff_ids.iter().find(|diff_id| !self.has_layer(diff_id)) {
            return Err(ImageError::malformed("image", format!("layer {missing} is missing")));
        }
        let path = self.blob_path(&record.image_id)?;
        self.write_atomically(&path, config)?;
        self.write_json(&self.ref_path(&record.reference), record)
    }

    /// Reads the record of a normalized reference.
    pub(crate) fn record(&self, full_name: &str) -> Result<Option<RefRecord>, ImageError> {
        let path = self.ref_path(full_name);
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|err| ImageError::malformed("image reference record", err)),
            Err(err) if err.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(err) => Err(ImageError::io("failed to read", &path)(err)),
        }
    }

    /// Resolves a reference. If a digest reference matches an image that was pulled by tag from the same
    /// repository, it gets its own record.
    pub(crate) fn resolve(&self, image: &Reference) -> Result<Option<RefRecord>, ImageError> {
        let name = image.whole();
        let existing = self.record(&name)?;
        let Some(digest) = image.digest().filter(|_| existing.is_none()) else { return Ok(existing) };
        // Prevent garbage collection of the layers until the new record is written.
        let _lock = self.lock_shared()?;
        let repository = |name: &str| {
            reference::parse(name)
                .map(|parsed| (parsed.registry().to_owned(), parsed.repository().to_owned()))
        };
        let target_repository = repository(&name)?;
        let is_same = |record: &RefRecord| {
            record.origin == Origin::Registry
                && record.manifest_digest == digest
                && repository(&record.reference).is_ok_and(|existing| existing == target_repository)
        };
        let found =
            self.records()?.into_iter().find(is_same).map(|record| RefRecord { reference: name, ..record });
        if let Some(record) = &found {
            self.write_json(&self.ref_path(&record.reference), record)?;
        }
        Ok(found)
    }

    /// Records a tag's current image under its digest before the tag moves to `next`. Tasks that are pinned
    /// to the same digest as the rest of their service still need it.
    pub(crate) fn pin_previous(&self, next: &RefRecord) -> Result<(), ImageError> {
        let previous = self.record(&next.reference)?;
        let has_moved = |previous: &RefRecord| {
            previous.origin == Origin::Registry && previous.manifest_digest != next.manifest_digest
        };
        let Some(previous) = previous.filter(has_moved) else { return Ok(()) };
        let name = reference::with_digest(&previous.reference, &previous.manifest_digest);
        self.write_json(&self.ref_path(&name), &RefRecord { reference: name.clone(), ..previous })
    }

    /// Takes the shared lock, which prevents garbage collection of new layers before their reference is
    /// written.
    pub(crate) fn lock_shared(&self) -> Result<File, ImageError> {
        let lock = self.lock_file()?;
        lock.lock_shared().map_err(ImageError::io("failed to lock", &self.root))?;
        Ok(lock)
    }

    /// Creates a staging directory. If it is left behind, the next [`Self::open`] removes it.
    ///
    /// Other users cannot enter it, because it holds unverified files, which may be setuid programs or devices.
    pub(crate) fn create_staging_dir(&self) -> Result<PathBuf, ImageError> {
        let path = self.layers_dir().join(temporary_name());
        fs::DirBuilder::new().mode(0o700).create(&path).map_err(ImageError::io("failed to create", &path))?;
        Ok(path)
    }

    fn collect_garbage(&self) -> Result<(), ImageError> {
        let records = self.records()?;
        let mut used: BTreeSet<String> =
            records.iter().flat_map(|record| layer_stack(&record.diff_ids)).collect();
        used.extend(self.leases()?.into_iter().flat_map(|lease| lease.layers));
        for path in read_dir(&self.layers_dir())? {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if !used.contains(&name) {
                // Rename first so that a crash cannot leave a partially deleted layer.
                let trash = self.layers_dir().join(temporary_name());
                fs::rename(&path, &trash).map_err(ImageError::io("failed to rename", &path))?;
                fs::remove_dir_all(&trash).map_err(ImageError::io("failed to remove", &trash))?;
            }
        }
        let configs: BTreeSet<PathBuf> =
            records.iter().filter_map(|record| self.blob_path(&record.image_id).ok()).collect();
        for path in read_dir(&self.root.join("blobs/sha256"))? {
            if !configs.contains(&path) {
                let _ = fs::remove_file(path);
            }
        }
        Ok(())
    }

    /// Returns the leases whose owners still exist, and removes the others.
    fn leases(&self) -> Result<Vec<Lease>, ImageError> {
        let mut leases = Vec::new();
        for path in read_dir(&self.root.join("leases"))? {
            let Some(lease) = fs::read(&path).ok().and_then(|b| serde_json::from_slice::<Lease>(&b).ok())
            else {
                continue;
            };
            if lease.owner.is_dir() {
                leases.push(lease);
            } else {
                let _ = fs::remove_file(&path);
            }
        }
        Ok(leases)
    }

    fn records(&self) -> Result<Vec<RefRecord>, ImageError> {
        let paths = read_dir(&self.root.join("refs"))?;
        Ok(paths.iter().filter_map(|path| serde_json::from_slice(&fs::read(path).ok()?).ok()).collect())
    }

    fn blob(&self, digest: &str) -> Result<Vec<u8>, ImageError> {
        let path = self.blob_path(digest)?;
        fs::read(&path).map_err(ImageError::io("failed to read", &path))
    }

    fn blob_path(&self, digest: &str) -> Result<PathBuf, ImageError> {
        let hex = digest::hex_of(digest)
            .ok_or_else(|| ImageError::malformed("image", format!("\"{digest}\" is not a sha256 digest")))?;
        Ok(self.root.join("blobs/sha256").join(hex))
    }

    fn layer_path(&self, diff_id: &str) -> Option<PathBuf> {
        Some(self.layers_dir().join(layer_name(diff_id)?))
    }

    fn ref_path(&self, full_name: &str) -> PathBuf {
        let digest = digest::sha256(full_name.as_bytes());
        self.root.join("refs").join(format!("{}.json", digest.trim_start_matches("sha256:")))
    }

    fn lock_file(&self) -> Result<File, ImageError> {
        let path = self.root.join("lock");
        File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(ImageError::io("failed to open", &path))
    }

    fn write_json(&self, path: &Path, value: &impl Serialize) -> Result<(), ImageError> {
        let bytes = serde_json::to_vec_pretty(value).map_err(|err| ImageError::malformed("record", err))?;
        self.write_atomically(path, &bytes)
    }

    fn write_atomically(&self, path: &Path, bytes: &[u8]) -> Result<(), ImageError> {
        let temporary = self.root.join(temporary_name());
        let write = || -> io::Result<()> {
            let mut file = File::create(&temporary)?;
            file.write_all(bytes)?;
            file.sync_data()?;
            fs::rename(&temporary, path)
        };
        write().map_err(ImageError::io("failed to write", path))
    }
}

/// Returns the directory name of a layer.
fn layer_name(diff_id: &str) -> Option<&str> {
    digest::hex_of(diff_id).map(|hex| &hex[..LAYER_NAME_DIGITS])
}

/// Returns the layer directories of an image, lowest first. overlayfs rejects duplicate directories, so only
/// the last occurrence of a repeated layer is kept; it shadows everything in the earlier ones.
fn layer_stack(diff_ids: &[String]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut layers: Vec<String> = diff_ids
        .iter()
        .rev()
        .filter_map(|diff_id| layer_name(diff_id))
        .filter(|name| seen.insert(*name))
        .map(str::to_owned)
        .collect();
    layers.reverse();
    layers
}

fn temporary_name() -> String {
    format!(".tmp-{:032x}", rand::rng().random::<u128>())
}

fn read_dir(path: &Path) -> Result<Vec<PathBuf>, ImageError> {
    let entries = fs::read_dir(path).map_err(ImageError::io("failed to list", path))?;
    Ok(entries.filter_map(|entry| entry.ok().map(|entry| entry.path())).collect())
}

#[cfg(test)]
mod tests;
