//! The directories of the volumes that outlive tasks. A volume exists if its directory contains [`DATA`].

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use barque_runtime::{Volume, VolumeScope, is_plain_name};

use super::layout;

/// The directory that containers mount.
pub(super) const DATA: &str = "data";
/// The file with the driver options.
pub(super) const OPTIONS: &str = "options.json";
const LABELS: &str = "labels.json";
/// The name under which a volume is deleted, so that an interrupted deletion leaves no partial volume. It is not
/// a plain name, and therefore not that of a volume.
const DELETED: &str = ".deleted";

/// Serializes the creation of volumes, which tasks that start together all attempt.
static CREATING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
/// Serializes the use of [`DELETED`].
static DELETING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());

/// The shared volumes of a runtime. All methods block on the file system.
pub(super) struct SharedVolumes(PathBuf);

impl SharedVolumes {
    pub(super) fn new(runtime_root: &Path) -> Self {
        Self(runtime_root.join("volumes"))
    }

    pub(super) fn directory(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Returns the directory that containers mount.
    pub(super) fn data(&self, name: &str) -> io::Result<PathBuf> {
        self.directory(plain(name)?).join(DATA).canonicalize()
    }

    pub(super) fn list(&self) -> io::Result<Vec<Volume>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?.collect::<io::Result<Vec<_>>>()?,
        };
        let names = entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok());
        let volume = |name: String| Volume {
            labels: layout::read_json(&self.directory(&name).join(LABELS)).unwrap_or_default(),
            scope: VolumeScope::Shared { autoprovision: false },
            name,
            ..Volume::default()
        };
        Ok(names
            .filter(|name| is_plain_name(name) && self.directory(name).join(DATA).is_dir())
            .map(volume)
            .collect())
    }

    /// Creates a volume, unless it exists.
    pub(super) fn create(&self, volume: &Volume) -> io::Result<()> {
        let directory = self.directory(plain(&volume.name)?);
        let _creating = CREATING.lock();
        if directory.join(DATA).is_dir() {
            return Ok(());
        }
        fs::create_dir_all(&directory)?;
        layout::write_json(&directory.join(LABELS), &volume.labels)?;
        layout::write_json(&directory.join(OPTIONS), &volume.options)?;
        layout::sync(&directory.join(OPTIONS))?;
        fs::create_dir(directory.join(DATA))
    }

    /// Removes a volume, if it exists. The file system or host path that its options name is left unchanged,
    /// because only shims mount those.
    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        let directory = self.directory(plain(name)?);
        let deleted = self.directory(DELETED);
        let _deleting = DELETING.lock();
        layout::remove_tree(&deleted)?;
        match fs::rename(directory, &deleted) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            renamed => renamed.and_then(|()| layout::remove_tree(&deleted)),
        }
    }
}

/// Returns the names of the shared volumes in a runtime's root directory, without opening the runtime.
///
/// # Errors
///
/// Returns an error if the directory exists but cannot be read.
pub fn shared_volume_names(runtime_root: &Path) -> io::Result<Vec<String>> {
    let volumes = SharedVolumes::new(runtime_root).list()?;
    Ok(volumes.into_iter().map(|volume| volume.name).collect())
}

fn plain(name: &str) -> io::Result<&str> {
    if is_plain_name(name) { Ok(name) } else { Err(io::ErrorKind::InvalidFilename.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creation_keeps_data_and_removal_stays_inside_the_volume() {
        let root = tempfile::tempdir().unwrap();
        let volumes = SharedVolumes::new(root.path());
        let names = || volumes.list().unwrap().into_iter().map(|volume| volume.name).collect::<Vec<_>>();
        let volume = Volume { name: "db".into(), ..Volume::default() };
        volumes.remove("db").unwrap();
        volumes.create(&volume).unwrap();
        let link = volumes.directory("db").join(DATA).join("link");
        let outside = root.path().join("outside");
        fs::create_dir_all(outside.join("kept")).unwrap();
        std::os::unix::fs::symlink(&outside, &link).unwrap();
        volumes.create(&volume).unwrap();
        assert!(link.exists());
        assert_eq!(names(), ["db"]);
        volumes.remove("../outside").unwrap_err();
        volumes.remove("db").unwrap();
        assert!(names().is_empty() && outside.join("kept").exists());
    }
}
