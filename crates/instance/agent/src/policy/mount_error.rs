//! Reasons why the task policy rejects a mount.

use std::io;
use std::path::{Path, PathBuf};

/// The task policy rejects a host path or a volume.
#[derive(Debug, thiserror::Error)]
pub(super) enum MountError {
    #[error("failed to resolve host path {path}: {source}")]
    Resolve { path: PathBuf, source: io::Error },
    #[error(
        "cannot mount {}: {reason}; to allow it, add it to `tasks.allowed_paths`{}",
        describe(requested, resolved),
        if *read_only { " or `tasks.allowed_read_only_paths`" } else { "" }
    )]
    Denied { requested: PathBuf, resolved: PathBuf, read_only: bool, reason: Denial },
    #[error("a volume cannot mount {device} as {kind:?}; the allowed types are {}", allowed.join(", "))]
    FileSystemType { device: String, kind: String, allowed: &'static [&'static str] },
}

/// The rule that denies a host path.
#[derive(Debug, thiserror::Error)]
pub(super) enum Denial {
    #[error("only listed paths are allowed")]
    NotListed,
    #[error("{0} is denied")]
    Below(PathBuf),
    #[error("the denied path {0} is inside it")]
    Contains(PathBuf),
    #[error("{0} (the host runs code from there)")]
    Writable(Box<Denial>),
}

fn describe(requested: &Path, resolved: &Path) -> String {
    if requested == resolved {
        requested.display().to_string()
    } else {
        format!("{} (which is {})", requested.display(), resolved.display())
    }
}
