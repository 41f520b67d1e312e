//! Unpacks a function's zip file, which is untrusted.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};
use zip::ZipArchive;

/// Lambda's limit on the unpacked size.
const BYTES_MAX: u64 = 250 << 20;
/// Maximum number of entries, and of directories.
const FILES_MAX: usize = 100_000;
/// Maximum length of a path or of a link's target.
const PATH_BYTES_MAX: u64 = 1024;

/// A zip file could not be unpacked.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnpackError {
    #[error("the zip file is malformed: {0}")]
    Malformed(#[from] zip::result::ZipError),
    #[error("the zip file has an entry whose path is absolute, contains '..' or is too long")]
    UnsafePath,
    #[error("the zip file has more than {FILES_MAX} files or directories, or more than {BYTES_MAX} bytes")]
    TooLarge,
    #[error("failed to unpack the zip file: {0}")]
    Io(#[from] io::Error),
}

/// Creates the directory `root` with the contents of `archive`. All files are readable by everyone and writable
/// only by their owner.
pub(super) fn unpack(archive: impl Read + Seek, root: &Path) -> Result<(), UnpackError> {
    unpack_within(archive, root, BYTES_MAX)
}

fn unpack_within(archive: impl Read + Seek, root: &Path, mut bytes_left: u64) -> Result<(), UnpackError> {
    let mut archive = ZipArchive::new(archive)?;
    if archive.len() > FILES_MAX {
        return Err(UnpackError::TooLarge);
    }
    let mut directories = BTreeSet::new();
    let mut links = Vec::new();
    create_directories(root, Path::new(""), &mut directories)?;
    for index in 0..archive.len() {
        let mut entry = archive.by_index(index)?;
        let path = relative_path(entry.name())?;
        if entry.is_dir() {
            create_directories(root, &path, &mut directories)?;
            continue;
        }
        create_directories(root, path.parent().ok_or(UnpackError::UnsafePath)?, &mut directories)?;
        let is_link = entry.is_symlink();
        let is_executable = entry.unix_mode().is_some_and(|mode| mode & 0o111 != 0);
        // The sizes that the archive declares may be false.
        let size_bytes = if is_link {
            let mut target = Vec::new();
            let size_bytes = io::copy(&mut (&mut entry).take(PATH_BYTES_MAX + 1), &mut target)?;
            links.push((path, target));
            Some(size_bytes).filter(|size| *size <= PATH_BYTES_MAX).ok_or(UnpackError::UnsafePath)?
        } else {
            let mut file = File::create_new(root.join(path))?;
            file.set_permissions(Permissions::from_mode(if is_executable { 0o755 } else { 0o644 }))?;
            io::copy(&mut (&mut entry).take(bytes_left + 1), &mut file)?
        };
        bytes_left = bytes_left.checked_sub(size_bytes).ok_or(UnpackError::TooLarge)?;
    }
    // Links come last, and every parent is already a directory, so nothing is ever written through a link.
    for (path, target) in links {
        symlink(OsStr::from_bytes(&target), root.join(path))?;
    }
    Ok(())
}

fn relative_path(name: &str) -> Result<PathBuf, UnpackError> {
    let components = Path::new(name).components().filter(|component| *component != Component::CurDir);
    let is_inside = components.clone().all(|component| matches!(component, Component::Normal(_)));
    let is_safe = is_inside && name.len() as u64 <= PATH_BYTES_MAX;
    is_safe.then(|| components.collect()).ok_or(UnpackError::UnsafePath)
}

/// Creates `path` and those of its ancestors that are not in `created`.
fn create_directories(root: &Path, path: &Path, created: &mut BTreeSet<PathBuf>) -> Result<(), UnpackError> {
    let missing: Vec<&Path> = path.ancestors().take_while(|ancestor| !created.contains(*ancestor)).collect();
    for directory in missing.into_iter().rev() {
        if created.len() == FILES_MAX {
            return Err(UnpackError::TooLarge);
        }
        fs::create_dir(root.join(directory))?;
        fs::set_permissions(root.join(directory), Permissions::from_mode(0o755))?;
        created.insert(directory.to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Cursor, Write};
    use zip::ZipWriter;
    use zip::write::SimpleFileOptions;

    /// Unpacks entries into `code` below `parent`. Content that starts with `->` is the target of a link.
    fn unpack_entries(parent: &Path, entries: &[(&str, &str)]) -> Result<(), UnpackError> {
        let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
        let options = SimpleFileOptions::default();
        for (name, content) in entries {
            if let Some(target) = content.strip_prefix("->") {
                writer.add_symlink(*name, target, options).unwrap();
            } else {
                writer.start_file(*name, options.unix_permissions(0o700)).unwrap();
                writer.write_all(content.as_bytes()).unwrap();
            }
        }
        unpack_within(writer.finish().unwrap(), &parent.join("code"), 1000)
    }

    #[test]
    fn unpacks_files_and_links_readable_by_all() {
        let parent = tempfile::tempdir().unwrap();
        unpack_entries(parent.path(), &[("bootstrap", "->bin/run"), ("./bin/run", "text")]).unwrap();
        let path = parent.path().join("code/bootstrap");
        assert_eq!(fs::read_to_string(&path).unwrap(), "text");
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o7777, 0o755);
    }

    #[test]
    fn rejects_escapes_and_bombs() {
        let half = "0".repeat(501);
        let cases: [&[(&str, &str)]; 6] = [
            &[("../escaped", "x")],
            &[("a/../../escaped", "x")],
            &[("/escaped", "x")],
            &[("up", "->.."), ("up/escaped", "x")],
            &[("up", "->.."), ("up/escaped", "->x")],
            &[("a", &half), ("b", &half)],
        ];
        for entries in cases {
            let parent = tempfile::tempdir().unwrap();
            assert!(unpack_entries(parent.path(), entries).is_err(), "{entries:?}");
            assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1, "{entries:?}");
        }
    }
}
