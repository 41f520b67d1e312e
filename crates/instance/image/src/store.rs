//! Names, layers and leases on disk.

mod kept;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use barque_runtime::ImageInfo;
use oci_client::Reference;
use rand::Rng;
use serde::{Deserialize, Serialize};

use super::config::ImageConfig;
use super::digest::{self, DigestReader};
use super::{ImageError, layer, reference};

/// How many hexadecimal digits of a layer's digest name its directory: 128 bits, short enough that 125 of them fit
/// into the one page that overlayfs takes as options.
const LAYER_NAME_DIGITS: usize = 32;

/// A store of images in one directory. Cheap to clone; safe to share between processes.
#[derive(Debug, Clone)]
pub struct ImageStore {
    root: PathBuf,
}

/// Where an image came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Origin {
    /// A registry.
    Registry,
    /// A person: loaded from an archive or made here.
    Local,
}

/// What a name stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RefRecord {
    pub(crate) reference: String,
    pub(crate) image_id: String,
    #[serde(default)]
    pub(crate) manifest_digest: String,
    pub(crate) size_bytes: u64,
    pub(crate) origin: Origin,
    /// `sha256:...` of each unpacked layer, lowest first.
    pub(crate) diff_ids: Vec<String>,
}

impl RefRecord {
    /// As callers know it, under the name they asked by.
    pub(crate) fn info(&self, asked: &str) -> ImageInfo {
        ImageInfo {
            reference: asked.to_owned(),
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

/// An image that can be run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredImage {
    /// Identity and size.
    pub info: ImageInfo,
    /// How it wants to be started.
    pub config: ImageConfig,
    /// Directories in [`ImageStore::layers_dir`], lowest first, each once.
    pub layers: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Lease {
    owner: PathBuf,
    layers: Vec<String>,
}

impl ImageStore {
    /// Opens the store in `root`, making it if it is not there, and removes what a crash left half unpacked.
    ///
    /// # Errors
    /// [`ImageError::Io`] if the directory cannot be used; [`ImageError::Owner`] if it is another user's.
    pub fn open(root: impl Into<PathBuf>) -> Result<Self, ImageError> {
        let store = Self { root: root.into() };
        for dir in ["blobs/sha256", "refs", "layers", "leases"] {
            let dir = store.root.join(dir);
            fs::create_dir_all(&dir).map_err(ImageError::io("cannot make", &dir))?;
        }
        store.check_owner()?;
        let lock = store.lock_file()?;
        // Half-unpacked layers are only nobody's if nobody is unpacking.
        if lock.try_lock().is_ok() {
            for entry in read_dir(&store.layers_dir())? {
                if entry.file_name().is_some_and(|name| name.to_string_lossy().starts_with(".tmp-")) {
                    let _ = fs::remove_dir_all(entry);
                }
            }
        }
        Ok(store)
    }

    /// Layers that a plain user has unpacked have no owners and other attributes: they are of no use to root.
    fn check_owner(&self) -> Result<(), ImageError> {
        let layers = self.layers_dir();
        let owner = fs::metadata(&layers).map_err(ImageError::io("cannot look at", &layers))?.uid();
        if owner == rustix::process::geteuid().as_raw() {
            return Ok(());
        }
        Err(ImageError::Owner { path: self.root.clone(), owner })
    }

    /// Where layers are unpacked.
    #[must_use]
    pub fn layers_dir(&self) -> PathBuf {
        self.root.join("layers")
    }

    /// The image of this name, or `None` if there is none here.
    ///
    /// # Errors
    /// [`ImageError::Reference`] if it is no name; [`ImageError::Io`] and [`ImageError::Malformed`] if the store is
    /// damaged.
    pub fn get(&self, name: &str) -> Result<Option<StoredImage>, ImageError> {
        let Some(record) = self.record(&reference::normalize(name)?)? else { return Ok(None) };
        let config = ImageConfig::parse(&self.blob(&record.image_id)?)?;
        Ok(Some(StoredImage { info: record.info(name), config, layers: stack(&record.diff_ids) }))
    }

    /// Every name here.
    ///
    /// # Errors
    /// [`ImageError::Io`] if the store cannot be read.
    pub fn list(&self) -> Result<Vec<ImageInfo>, ImageError> {
        let mut images: Vec<_> =
            self.records()?.into_iter().map(|record| record.info(&record.reference)).collect();
        images.sort_by(|a, b| a.reference.cmp(&b.reference));
        Ok(images)
    }

    /// Removes a name, and every layer that no other name and no living lease speaks of. False if there was none.
    ///
    /// # Errors
    /// [`ImageError`] as of [`Self::get`].
    pub fn remove(&self, name: &str) -> Result<bool, ImageError> {
        let lock = self.lock_file()?;
        lock.lock().map_err(ImageError::io("cannot lock", &self.root))?;
        self.remove_name(name)
    }

    /// Removes a name and what was only its own. The lock is held.
    fn remove_name(&self, name: &str) -> Result<bool, ImageError> {
        let path = self.ref_path(&reference::normalize(name)?);
        let removed = match fs::remove_file(&path) {
            Ok(()) => true,
            Err(err) if err.kind() == io::ErrorKind::NotFound => false,
            Err(err) => return Err(ImageError::io("cannot remove", &path)(err)),
        };
        self.collect()?;
        Ok(removed)
    }

    /// Keeps the layers of an image for as long as the directory `owner` exists.
    ///
    /// # Errors
    /// [`ImageError::NotFound`] if a layer is gone; [`ImageError::Io`] if it cannot be written.
    pub fn lease(&self, id: &str, owner: &Path, image: &StoredImage) -> Result<(), ImageError> {
        let lock = self.lock_file()?;
        lock.lock_shared().map_err(ImageError::io("cannot lock", &self.root))?;
        if image.layers.iter().any(|layer| !self.layers_dir().join(layer).is_dir()) {
            return Err(ImageError::NotFound(image.info.reference.clone()));
        }
        let lease = Lease { owner: owner.to_owned(), layers: image.layers.clone() };
        self.write_json(&self.root.join("leases").join(format!("{id}.json")), &lease)
    }

    /// Ends a lease. One that is not there is no error.
    pub fn release(&self, id: &str) {
        let _ = fs::remove_file(self.root.join("leases").join(format!("{id}.json")));
    }

    /// Unpacks a layer unless it is here already. `stream` may be compressed.
    pub(crate) fn add_layer(&self, diff_id: &str, stream: impl Read) -> Result<(), ImageError> {
        let Some(target) = self.layer_path(diff_id) else {
            return Err(ImageError::malformed("layer", format!("\"{diff_id}\" is not a sha256 digest")));
        };
        if target.is_dir() {
            return Ok(());
        }
        let temporary = self.layers_dir().join(temporary_name());
        fs::create_dir(&temporary).map_err(ImageError::io("cannot make", &temporary))?;
        let result = self.unpack_checked(diff_id, stream, &temporary, &target);
        if result.is_err() {
            let _ = fs::remove_dir_all(&temporary);
        }
        result
    }

    fn unpack_checked(
        &self,
        diff_id: &str,
        stream: impl Read,
        temporary: &Path,
        target: &Path,
    ) -> Result<(), ImageError> {
        let plain = layer::decompress(stream).map_err(|err| ImageError::malformed("layer", err))?;
        let mut plain = DigestReader::new(plain);
        layer::unpack(temporary, &mut plain, layer::Rights::ours())?;
        let found = plain.finish().map_err(|err| ImageError::malformed("layer", err))?;
        if found != diff_id {
            return Err(ImageError::malformed("layer", format!("its content is {found}, not {diff_id}")));
        }
        let directory = File::open(temporary).map_err(ImageError::io("cannot open", temporary))?;
        rustix::fs::syncfs(&directory).map_err(|err| ImageError::io("cannot sync", temporary)(err.into()))?;
        match fs::rename(temporary, target) {
            Ok(()) => Ok(()),
            // Another process was faster with the same bytes.
            Err(_) if target.is_dir() => {
                let _ = fs::remove_dir_all(temporary);
                Ok(())
            }
            Err(err) => Err(ImageError::io("cannot rename", temporary)(err)),
        }
    }

    /// Whether a layer is unpacked.
    pub(crate) fn has_layer(&self, diff_id: &str) -> bool {
        self.layer_path(diff_id).is_some_and(|path| path.is_dir())
    }

    /// Stores a configuration and the name of an image whose layers are all here.
    pub(crate) fn put(&self, config: &[u8], record: &RefRecord) -> Result<(), ImageError> {
        if let Some(missing) = record.diff_ids.iter().find(|diff_id| !self.has_layer(diff_id)) {
            return Err(ImageError::malformed("image", format!("layer {missing} is missing")));
        }
        let path = self.blob_path(&record.image_id)?;
        self.write_atomically(&path, config)?;
        self.write_json(&self.ref_path(&record.reference), record)
    }

    /// What a full name stands for.
    pub(crate) fn record(&self, full_name: &str) -> Result<Option<RefRecord>, ImageError> {
        let path = self.ref_path(full_name);
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|err| ImageError::malformed("image name", err)),
            Err(err) if err.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(err) => Err(ImageError::io("cannot read", &path)(err)),
        }
    }

    /// What a name stands for. A digest that came here by a tag of the same repository is known by itself from then on.
    pub(crate) fn record_of(&self, image: &Reference) -> Result<Option<RefRecord>, ImageError> {
        let name = image.whole();
        let known = self.record(&name)?;
        let Some(digest) = image.digest().filter(|_| known.is_none()) else { return Ok(known) };
        // Nobody may collect its layers before they have this name, too.
        let _hold = self.hold()?;
        let repository = |name: &str| {
            reference::parse(name).map(|it| (it.registry().to_owned(), it.repository().to_owned()))
        };
        let wanted = repository(&name)?;
        let is_same = |record: &RefRecord| {
            record.origin == Origin::Registry
                && record.manifest_digest == digest
                && repository(&record.reference).is_ok_and(|known| known == wanted)
        };
        let found =
            self.records()?.into_iter().find(is_same).map(|record| RefRecord { reference: name, ..record });
        if let Some(record) = &found {
            self.write_json(&self.ref_path(&record.reference), record)?;
        }
        Ok(found)
    }

    /// A tag is about to stand for something else. What it stood for stays here by its digest, for tasks that want the same as others
    /// of their service.
    pub(crate) fn retire(&self, next: &RefRecord) -> Result<(), ImageError> {
        let former = self.record(&next.reference)?;
        let has_moved = |former: &RefRecord| {
            former.origin == Origin::Registry && former.manifest_digest != next.manifest_digest
        };
        let Some(former) = former.filter(has_moved) else { return Ok(()) };
        let name = reference::with_digest(&former.reference, &former.manifest_digest);
        self.write_json(&self.ref_path(&name), &RefRecord { reference: name.clone(), ..former })
    }

    /// Held while layers are added, so that none of them is collected before its name is written.
    pub(crate) fn hold(&self) -> Result<File, ImageError> {
        let lock = self.lock_file()?;
        lock.lock_shared().map_err(ImageError::io("cannot lock", &self.root))?;
        Ok(lock)
    }

    /// A new directory that the next [`Self::open`] clears if it is left behind.
    pub(crate) fn staging(&self) -> Result<PathBuf, ImageError> {
        let path = self.layers_dir().join(temporary_name());
        fs::create_dir(&path).map_err(ImageError::io("cannot make", &path))?;
        Ok(path)
    }

    fn collect(&self) -> Result<(), ImageError> {
        let records = self.records()?;
        let mut used: BTreeSet<String> = records.iter().flat_map(|record| stack(&record.diff_ids)).collect();
        used.extend(self.leases()?.into_iter().flat_map(|lease| lease.layers));
        for path in read_dir(&self.layers_dir())? {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if !used.contains(&name) {
                // First out of sight, so that a crash leaves no layer half there.
                let doomed = self.layers_dir().join(temporary_name());
                fs::rename(&path, &doomed).map_err(ImageError::io("cannot rename", &path))?;
                fs::remove_dir_all(&doomed).map_err(ImageError::io("cannot remove", &doomed))?;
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

    /// Leases of living owners. Those of others are removed.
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
        fs::read(&path).map_err(ImageError::io("cannot read", &path))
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
        let digest = digest::of(full_name.as_bytes());
        self.root.join("refs").join(format!("{}.json", digest.trim_start_matches("sha256:")))
    }

    fn lock_file(&self) -> Result<File, ImageError> {
        let path = self.root.join("lock");
        File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(ImageError::io("cannot open", &path))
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
        write().map_err(ImageError::io("cannot write", path))
    }
}

/// Directory of a layer.
fn layer_name(diff_id: &str) -> Option<&str> {
    digest::hex_of(diff_id).map(|hex| &hex[..LAYER_NAME_DIGITS])
}

/// The directories of an image, lowest first. A layer that comes twice is kept where it comes last: there it hides
/// all that it put below, and overlayfs takes no directory twice.
fn stack(diff_ids: &[String]) -> Vec<String> {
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
    let entries = fs::read_dir(path).map_err(ImageError::io("cannot list", path))?;
    Ok(entries.filter_map(|entry| entry.ok().map(|entry| entry.path())).collect())
}

#[cfg(test)]
mod tests;
