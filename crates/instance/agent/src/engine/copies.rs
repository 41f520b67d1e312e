//! Copies secret files into a container's volumes, where the container can change them. See [`COPIES_LABEL`].
//!
//! **Invariants**
//! - A file is copied once per version, so the container's changes outlast its task.
//! - No content that a container wrote is replaced or deleted.
//! - No link in a volume leads outside it.

use barque_files::open_in_root;
use barque_model::container_labels::COPIES_LABEL;
use barque_runtime::{
    ContainerSpec, Mount, MountSource, Runtime, RuntimeError, RuntimeErrorKind, VolumeScope,
};
use rustix::fs::{self as rfs, AtFlags, Mode, OFlags};
use rustix::io::Errno;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

/// The file in a volume's root that maps each copied path to the SHA-256 of the version that was copied.
const RECORD: &str = ".barque-copies";
const TEMPORARY: &str = ".barque-copy";
/// Appended to the name of the new version of a file that the container has changed.
const CONFLICT_SUFFIX: &str = ".barque-new";
/// The limit on each read. A secret is smaller, so a longer file differs from it within this length.
const READ_BYTES_MAX: u64 = 1 << 20;

/// Serializes the tasks that share a volume.
static COPYING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());

/// The user ID, group ID and mode of a file.
type Attributes = [u32; 3];

/// A file and its content's path on the host, or a directory.
type Entry = (String, Attributes, Option<PathBuf>);

/// Copies those of the container's secret `files` that its label lists, and returns the mounts of the others.
pub(super) async fn copy(
    runtime: &dyn Runtime,
    spec: &ContainerSpec,
    mut files: Vec<Mount>,
) -> Result<Vec<Mount>, RuntimeError> {
    let label = spec.labels.get(COPIES_LABEL).and_then(|label| serde_json::from_str(label).ok());
    let volumes: BTreeMap<String, BTreeMap<String, Attributes>> = label.unwrap_or_default();

    for (target, paths) in volumes {
        let mount = spec.mounts.iter().find(|mount| mount.container_path == target);
        let Some(MountSource::Volume(volume)) = mount.map(|mount| mount.source.clone()) else { continue };
        let VolumeScope::Shared { autoprovision } = volume.scope else { continue };

        let entries: Vec<Entry> = paths
            .into_iter()
            .map(|(path, attributes)| {
                let source = take_file(&mut files, &format!("{target}/{path}"));
                (path, attributes, source)
            })
            .collect();

        // The runtime would create the volume later, and fill it from the image.
        if autoprovision {
            runtime.create_shared_volume(&volume.name).await?;
        }
        let directory = runtime.shared_volume_directory(&volume.name).await?;
        let updated = tokio::task::spawn_blocking(move || update(&directory, &entries)).await;

        updated.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
            let message = format!("failed to copy files into the volume {}: {error}", volume.name);
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        })?;
    }
    Ok(files)
}

/// Removes the mount of a secret file, and returns the file's path on the host.
fn take_file(files: &mut Vec<Mount>, container_path: &str) -> Option<PathBuf> {
    let index = files.iter().position(|mount| mount.container_path == container_path)?;
    let MountSource::Host(path) = files.remove(index).source else { return None };
    Some(path)
}

/// Updates a volume. In `entries`, each directory precedes its content.
fn update(directory: &Path, entries: &[Entry]) -> io::Result<()> {
    let _copying = COPYING.lock();
    let root = OwnedFd::from(File::open(directory)?);
    let is_new = directory.read_dir()?.next().is_none();
    let record = read(&root, RECORD)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut copied: BTreeMap<String, String> = record.unwrap_or_default();
    let mut current = BTreeMap::new();

    for (path, attributes, source) in entries {
        let Some(source) = source else {
            let is_created = if path.is_empty() { is_new } else { create_directory(&root, path)? };
            if is_created {
                set_attributes(open_in_root(&root, Path::new(path))?, *attributes)?;
            }
            continue;
        };

        let content = std::fs::read(source)?;
        let version = digest(&content);
        let previous = copied.remove(path);
        if previous.as_ref() == Some(&version) || replace(&root, path, previous, &content, *attributes)? {
            current.insert(path, version);
        }
    }

    // The files that remain in the record have been deleted at their source.
    for (path, version) in copied {
        let Ok((parent, name)) = locate(&root, &path) else { continue };
        if read(&parent, name).is_ok_and(|found| found.is_some_and(|found| digest(&found) == version)) {
            rfs::unlinkat(&parent, name, AtFlags::empty())?;
        }
    }
    write(&root, RECORD, &serde_json::to_vec(&current)?, [0, 0, 0o644])
}

/// Writes a new version of a file. Returns `false`, and changes nothing, if the file is the container's own.
fn replace(
    root: &OwnedFd,
    path: &str,
    previous: Option<String>,
    content: &[u8],
    attributes: Attributes,
) -> io::Result<bool> {
    let (parent, name) = locate(root, path)?;
    let found = read(&parent, name)?.filter(|found| found != content).map(|found| digest(&found));

    if found.is_some() && previous.is_none() {
        tracing::warn!(path, "not copying a file into a volume, because a container has created it there");
        return Ok(false);
    }
    if found.is_some() && found != previous {
        tracing::warn!(path, "keeping a file that a container has changed; the new version is beside it");
        return write(&parent, &format!("{name}{CONFLICT_SUFFIX}"), content, attributes).map(|()| true);
    }
    write(&parent, name, content, attributes).map(|()| true)
}

/// Returns the open parent directory of `path`, and the last component.
fn locate<'a>(root: &OwnedFd, path: &'a str) -> io::Result<(OwnedFd, &'a str)> {
    let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
    Ok((open_in_root(root, Path::new(parent))?, name))
}

/// Returns `false` if the directory exists.
fn create_directory(root: &OwnedFd, path: &str) -> io::Result<bool> {
    let (parent, name) = locate(root, path)?;
    match rfs::mkdirat(&parent, name, Mode::RWXU) {
        Err(Errno::EXIST) => Ok(false),
        created => Ok(created.map(|()| true)?),
    }
}

/// Returns `None` if the file does not exist, and no bytes unless it is a regular file.
fn read(parent: &OwnedFd, name: &str) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    let stat = match rfs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW) {
        Err(Errno::NOENT) => return Ok(None),
        stat => stat?,
    };

    if rfs::FileType::from_raw_mode(stat.st_mode).is_file() {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rfs::openat(parent, name, flags, Mode::empty())?);
        if file.metadata()?.is_file() {
            file.take(READ_BYTES_MAX).read_to_end(&mut bytes)?;
        }
    }
    Ok(Some(bytes))
}

/// Replaces a file atomically.
fn write(parent: &OwnedFd, name: &str, content: &[u8], attributes: Attributes) -> io::Result<()> {
    // An interrupted copy leaves the temporary file behind.
    let _ = rfs::unlinkat(parent, TEMPORARY, AtFlags::empty());
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let mut file = File::from(rfs::openat(parent, TEMPORARY, flags, Mode::RUSR)?);

    file.write_all(content)?;
    set_attributes(&file, attributes)?;
    file.sync_all()?;
    Ok(rfs::renameat(parent, TEMPORARY, parent, name)?)
}

fn set_attributes(file: impl AsFd, [user, group, mode]: Attributes) -> io::Result<()> {
    // An agent without root or subordinate IDs cannot give a file away, and its containers have only one user.
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::fchown(&file, Some(user), Some(group))?;
    }
    Ok(rfs::fchmod(file, Mode::from_raw_mode(mode & 0o777))?)
}

fn digest(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn copies_each_version_once_and_deletes_nothing_that_a_container_wrote() {
        let directory = tempfile::tempdir().unwrap();
        let volume = directory.path().join("volume");
        fs::create_dir(&volume).unwrap();
        let copy = |files: &[(&str, &str)]| {
            let file = |(name, content): &(&str, &str)| {
                let source = directory.path().join(name);
                fs::write(&source, content).unwrap();
                ((*name).to_owned(), [0, 0, 0o644], Some(source))
            };
            update(&volume, &files.iter().map(file).collect::<Vec<_>>()).unwrap();
        };
        let content = |name: &str| fs::read_to_string(volume.join(name)).ok();

        copy(&[("edited", "1"), ("deleted", "1")]);
        fs::write(volume.join("edited"), "edit").unwrap();
        fs::write(volume.join("own"), "data").unwrap();
        copy(&[("edited", "1"), ("own", "stale")]);
        assert_eq!(
            ["edited", "own", "deleted"].map(content),
            [Some("edit".into()), Some("data".into()), None]
        );

        copy(&[("edited", "2")]);
        assert_eq!(["edited", "edited.barque-new"].map(content), [Some("edit".into()), Some("2".into())]);
    }

    #[test]
    fn links_do_not_lead_outside_the_volume() {
        let directory = tempfile::tempdir().unwrap();
        let volume = directory.path().join("volume");
        let source = directory.path().join("source");
        fs::create_dir(&volume).unwrap();
        fs::write(&source, "text").unwrap();
        std::os::unix::fs::symlink("..", volume.join("link")).unwrap();

        let file = |path: &str| (path.to_owned(), [0, 0, 0o644], Some(source.clone()));
        update(&volume, &[file("link/one"), file("../two")]).unwrap();
        assert_eq!(directory.path().read_dir().unwrap().count(), 2);
    }
}
