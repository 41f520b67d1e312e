//! Reads the files that a project refers to.

use super::Node;
use crate::diagnostic::{Location, Report};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

/// Maximum size of a Compose or environment file.
const TEXT_BYTES_MAX: u64 = 1 << 20;

/// Reads a file of at most `size_bytes_max`.
pub(crate) fn read(path: &Path, size_bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    std::fs::File::open(path)?.take(size_bytes_max + 1).read_to_end(&mut content)?;
    if content.len() as u64 > size_bytes_max {
        return Err(io::Error::other(format!("the file is larger than {} KiB", size_bytes_max >> 10)));
    }
    Ok(content)
}

/// Reads a text file, or reports the failure at `reference`.
pub(crate) fn text(path: &Path, reference: &Node, report: &mut Report) -> Option<String> {
    match read(path, TEXT_BYTES_MAX).and_then(|bytes| String::from_utf8(bytes).map_err(io::Error::other)) {
        Ok(text) => Some(text),
        Err(error) => report.fail(reference, format!("failed to read {}: {error}", path.display())),
    }
}

/// Returns `path` relative to `directory` as a path without `.` and `..`.
pub(crate) fn resolve(directory: &Path, path: impl AsRef<Path>) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in directory.join(path).components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
        }
    }
    resolved
}

impl Node {
    /// Resolves a path that this node contains.
    pub(crate) fn resolve(&self, path: &str) -> PathBuf {
        resolve(&self.location.source.directory, path)
    }
}

/// Returns the location of a file, which is displayed relative to `working_directory` if it is below it.
pub(crate) fn location(path: &Path, directory: &Path, working_directory: &Path) -> Location {
    Location::new(path.strip_prefix(working_directory).unwrap_or(path).to_owned(), directory.to_owned())
}

/// Returns the directory that contains `path`.
pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}
