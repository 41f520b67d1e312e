//! Decides whether a host path may be mounted. The most specific rule that covers the path applies. A path
//! that contains a denied path is rejected unless it is explicitly allowed.

use std::io;
use std::path::{Component, Path, PathBuf};

use super::mount_error::{Denial, MountError};
use super::mounts::MountTable;
use super::{TaskPolicy, protected};

impl TaskPolicy {
    /// Returns the canonical path if it may be mounted.
    ///
    /// # Errors
    ///
    /// Returns an error naming the violated rule and the setting that would allow the path.
    pub(super) fn admit_path(
        &self,
        requested: &Path,
        read_only: bool,
        mounts: &MountTable,
    ) -> Result<PathBuf, MountError> {
        let resolved = resolve(requested)
            .map_err(|source| MountError::Resolve { path: requested.to_owned(), source })?;
        // Connecting to a socket or writing to a device works through a read-only mount too.
        let read_only =
            read_only && !resolved.metadata().is_ok_and(|metadata| !metadata.is_dir() && !metadata.is_file());
        let read_only_paths = self.allowed_read_only_paths.iter().filter(|_| read_only);
        let allowed: Vec<PathBuf> =
            self.allowed_paths.iter().chain(read_only_paths).map(|path| canonical(path)).collect();
        if allowed.contains(&resolved) {
            return Ok(resolved);
        }
        let reject = |reason| {
            Err(MountError::Denied {
                requested: requested.to_owned(),
                resolved: resolved.clone(),
                read_only,
                reason,
            })
        };
        let allowed_depth = nearest(&allowed, &resolved).map(depth);
        if allowed_depth.is_none() && (self.only_allowed_paths || self.untrusted) {
            return reject(Denial::NotListed);
        }
        let denied = protected::denied(&resolved).into_iter().chain(self.denied_paths.iter().cloned());
        if let Some(reason) = conflict(&expand(denied, mounts), &resolved, allowed_depth) {
            return reject(reason);
        }
        // Older Docker Engines leave the submounts of a read-only mount writable.
        let is_writable = !read_only || (allowed_depth.is_none() && mounts.has_writable_submount(&resolved));
        match conflict(&expand(protected::write_denied(), mounts), &resolved, allowed_depth) {
            Some(reason) if is_writable => reject(Denial::Writable(Box::new(reason))),
            Some(_) | None => Ok(resolved),
        }
    }
}

/// Describes a denied path that either contains `path` and is deeper than `allowed_depth`, or is inside
/// `path`.
fn conflict(denied: &[PathBuf], path: &Path, allowed_depth: Option<usize>) -> Option<Denial> {
    // The rule for `/` covers only `/` itself.
    let ancestor = nearest(denied, path).filter(|rule| rule.parent().is_some() || *rule == path);
    if let Some(rule) = ancestor.filter(|rule| Some(depth(rule)) > allowed_depth) {
        return Some(Denial::Below(rule.to_owned()));
    }
    let inside = denied.iter().find(|rule| rule.starts_with(path) && *rule != path)?;
    Some(Denial::Contains(inside.clone()))
}

fn nearest<'a>(rules: &'a [PathBuf], path: &Path) -> Option<&'a Path> {
    rules.iter().map(PathBuf::as_path).filter(|rule| path.starts_with(rule)).max_by_key(|rule| depth(rule))
}

fn depth(path: &Path) -> usize {
    path.components().count()
}

/// Expands each rule to all of its aliases. The original path is kept too, which protects the directories
/// that contain its symbolic links.
fn expand(rules: impl IntoIterator<Item = PathBuf>, mounts: &MountTable) -> Vec<PathBuf> {
    let mut expanded = Vec::new();
    for rule in rules {
        let resolved = canonical(&rule);
        let aliases = if resolved.parent().is_some() { mounts.aliases(&resolved) } else { Vec::new() };
        expanded.extend([resolved, rule].into_iter().chain(aliases));
    }
    expanded
}

/// Resolves symbolic links in a rule, or returns it unchanged if that fails. Unlike a volume path, a rule may
/// be relative.
fn canonical(rule: &Path) -> PathBuf {
    let resolved = rule.canonicalize().or_else(|_| resolve(&std::path::absolute(rule)?));
    resolved.unwrap_or_else(|_| rule.to_owned())
}

/// Resolves symbolic links in a path. Components that do not exist yet are kept unchanged.
pub(super) fn resolve(path: &Path) -> io::Result<PathBuf> {
    if !path.is_absolute() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the path is not absolute"));
    }
    if path.components().any(|component| component == Component::ParentDir) {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the path contains \"..\""));
    }
    let mut missing = Vec::new();
    let mut existing = path;
    loop {
        match existing.canonicalize() {
            Ok(real) => return Ok(missing.iter().rev().fold(real, |path, name| path.join(name))),
            Err(error) if error.kind() == io::ErrorKind::NotFound && existing.symlink_metadata().is_err() => {
                let (Some(parent), Some(name)) = (existing.parent(), existing.file_name()) else {
                    return Err(error);
                };
                missing.push(name.to_owned());
                existing = parent;
            }
            // Reject dangling links, whose target could be created later.
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests;
