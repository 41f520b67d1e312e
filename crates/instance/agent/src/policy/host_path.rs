//! Decides whether a host path may be mounted. Of the rules that contain the path, the most specific one applies; a path that
//! contains a denied one is refused unless it is listed itself.

use std::io;
use std::path::{Component, Path, PathBuf};

use super::mount_error::{Denial, MountError};
use super::mounts::MountTable;
use super::{TaskPolicy, protected};

impl TaskPolicy {
    /// Returns the canonical path if it may be mounted.
    ///
    /// # Errors
    /// The rule that refuses it, and the setting that would allow it.
    pub(super) fn admit_path(
        &self,
        asked: &Path,
        read_only: bool,
        mounts: &MountTable,
    ) -> Result<PathBuf, MountError> {
        let real = resolve(asked).map_err(|source| MountError::Resolve { path: asked.to_owned(), source })?;
        // Connecting to a socket or writing to a device works through a read-only mount too.
        let read_only = read_only && !real.metadata().is_ok_and(|it| !it.is_dir() && !it.is_file());
        let read_only_paths = self.allowed_read_only_paths.iter().filter(|_| read_only);
        let allowed: Vec<PathBuf> =
            self.allowed_paths.iter().chain(read_only_paths).map(|path| canonical(path)).collect();
        if allowed.contains(&real) {
            return Ok(real);
        }
        let refuse = |reason| {
            Err(MountError::Denied { requested: asked.to_owned(), resolved: real.clone(), read_only, reason })
        };
        let permission = nearest(&allowed, &real).map(depth);
        if permission.is_none() && (self.only_allowed_paths || self.untrusted) {
            return refuse(Denial::NotListed);
        }
        let denied = protected::denied(&real).into_iter().chain(self.denied_paths.iter().cloned());
        if let Some(why) = conflict(&expand(denied, mounts), &real, permission) {
            return refuse(why);
        }
        // Older Docker Engines leave the submounts of a read-only mount writable.
        let is_writable = !read_only || (permission.is_none() && mounts.has_writable_submount(&real));
        match conflict(&expand(protected::write_denied(), mounts), &real, permission) {
            Some(why) if is_writable => refuse(Denial::Writable(Box::new(why))),
            Some(_) | None => Ok(real),
        }
    }
}

/// Describes the denied path that contains `path` and is deeper than its `permission`, or that lies in it.
fn conflict(denied: &[PathBuf], path: &Path, permission: Option<usize>) -> Option<Denial> {
    // The rule for `/` covers only `/` itself.
    let above = nearest(denied, path).filter(|rule| rule.parent().is_some() || *rule == path);
    if let Some(rule) = above.filter(|rule| Some(depth(rule)) > permission) {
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

/// Each rule under all of its paths. It is also kept as written, which protects the directories that hold its symbolic links.
fn expand(rules: impl IntoIterator<Item = PathBuf>, mounts: &MountTable) -> Vec<PathBuf> {
    let mut expanded = Vec::new();
    for rule in rules {
        let real = canonical(&rule);
        let aliases = if real.parent().is_some() { mounts.aliases(&real) } else { Vec::new() };
        expanded.extend([real, rule].into_iter().chain(aliases));
    }
    expanded
}

/// A rule without symbolic links, or as written if it cannot be resolved. Unlike a volume, it may be relative.
fn canonical(rule: &Path) -> PathBuf {
    let resolved = rule.canonicalize().or_else(|_| resolve(&std::path::absolute(rule)?));
    resolved.unwrap_or_else(|_| rule.to_owned())
}

/// A path without links. What does not exist yet keeps its name.
pub(super) fn resolve(path: &Path) -> io::Result<PathBuf> {
    if !path.is_absolute() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "it does not begin with \"/\""));
    }
    if path.components().any(|component| component == Component::ParentDir) {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "there is a \"..\" in it"));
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
            // A link that leads nowhere may lead anywhere later.
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests;
