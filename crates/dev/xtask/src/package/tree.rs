//! A staging directory whose permissions do not depend on the umask.

use super::Release;
use anyhow::{Context, Result};
use std::fs::{self, File, Permissions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The files of one artifact. Paths are relative to its root.
pub(super) struct Tree {
    root: TempDir,
    modified_s: u64,
}

impl Tree {
    pub(super) fn new(release: &Release) -> Result<Self> {
        Ok(Self {
            root: tempfile::tempdir_in(&release.output)?,
            modified_s: release.time.as_second().try_into()?,
        })
    }

    pub(super) fn root(&self) -> &Path {
        self.root.path()
    }

    /// Creates a directory and returns its full path.
    pub(super) fn dir(&self, path: &str) -> Result<PathBuf> {
        let dir = self.root().join(path);
        fs::create_dir_all(&dir)?;
        Ok(dir)
    }

    /// Creates the parent of a file and returns the file's full path.
    pub(super) fn file(&self, path: &str) -> Result<PathBuf> {
        self.dir(path.rsplit_once('/').unwrap_or_default().0)?;
        Ok(self.root().join(path))
    }

    pub(super) fn write(&self, path: &str, text: &str) -> Result<()> {
        Ok(fs::write(self.file(path)?, text)?)
    }

    pub(super) fn copy(&self, source: &Path, path: &str, mode: u32) -> Result<()> {
        let file = self.file(path)?;
        fs::copy(source, &file).with_context(|| format!("failed to copy {}", source.display()))?;
        Ok(fs::set_permissions(file, Permissions::from_mode(mode))?)
    }

    /// Sets every mode to 0755 or 0644, and returns all paths, each directory before its contents.
    pub(super) fn normalize(&self) -> Result<Vec<PathBuf>> {
        let mut paths = Vec::new();
        let mut pending = vec![PathBuf::new()];
        while let Some(path) = pending.pop() {
            let full_path = self.root().join(&path);
            let metadata = fs::metadata(&full_path)?;
            let mode = if metadata.permissions().mode() & 0o100 == 0 { 0o644 } else { 0o755 };
            fs::set_permissions(&full_path, Permissions::from_mode(mode))?;
            if metadata.is_dir() {
                for entry in fs::read_dir(full_path)? {
                    pending.push(path.join(entry?.file_name()));
                }
            }
            paths.push(path);
        }
        paths.retain(|path| !path.as_os_str().is_empty());
        paths.sort();
        Ok(paths)
    }

    /// Writes a reproducible tar archive in which root owns every file.
    pub(super) fn archive(&self, file: &Path) -> Result<()> {
        let mut archive = tar::Builder::new(BufWriter::new(File::create(file)?));
        for path in self.normalize()? {
            let source = self.root().join(&path);
            let metadata = fs::metadata(&source)?;
            let mut header = tar::Header::new_gnu();
            header.set_metadata_in_mode(&metadata, tar::HeaderMode::Deterministic);
            header.set_mtime(self.modified_s);
            if metadata.is_dir() {
                archive.append_data(&mut header, path, std::io::empty())?;
            } else {
                archive.append_data(&mut header, path, File::open(source)?)?;
            }
        }
        Ok(archive.into_inner()?.flush()?)
    }
}
