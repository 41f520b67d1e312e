//! The checksum list that freezes golden files: every file below a `golden` directory, except documentation.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use sha2::{Digest as _, Sha256};

use crate::Finding;
use crate::tidy::files;

/// The list, relative to the workspace root, in the format of `sha256sum`.
pub const LIST: &str = "proto/golden.sha256";

/// Hexadecimal SHA-256 checksums by path.
type Checksums = BTreeMap<String, String>;

/// Reports each golden file that was modified or deleted, or is not in the list yet.
///
/// # Errors
/// If the list or a golden file cannot be read.
pub fn check(root: &Path) -> io::Result<Vec<Finding>> {
    let listed = listed(root)?;
    let present = present(root)?;
    let changed = listed.iter().filter(|(path, checksum)| present.get(*path) != Some(checksum));
    let changed = changed.map(|(path, _)| {
        Finding::new(path, 0, "is frozen, but was modified or deleted: restore it and add a new file instead")
    });
    let added = present.keys().filter(|path| !listed.contains_key(*path));
    let added = added.map(|path| Finding::new(path, 0, "is not frozen yet: run `cargo xtask proto-lock`"));
    Ok(changed.chain(added).collect())
}

/// Adds new golden files to the list and returns their number. Existing entries never change.
///
/// # Errors
/// If a golden file cannot be read, or the list cannot be read or written.
pub fn lock(root: &Path) -> io::Result<usize> {
    let listed = listed(root)?;
    let listed_count = listed.len();
    let mut all = present(root)?;
    all.extend(listed);
    let lines: Vec<String> = all.iter().map(|(path, checksum)| format!("{checksum}  {path}\n")).collect();
    fs::write(root.join(LIST), lines.concat())?;
    Ok(all.len() - listed_count)
}

fn listed(root: &Path) -> io::Result<Checksums> {
    let text = fs::read_to_string(root.join(LIST))?;
    let entry = |line: &str| {
        let malformed = || io::Error::other(format!("{LIST}: expected `CHECKSUM  PATH`, found `{line}`"));
        let (checksum, path) = line.split_once("  ").ok_or_else(malformed)?;
        Ok((path.to_owned(), checksum.to_owned()))
    };
    text.lines().map(entry).collect()
}

fn present(root: &Path) -> io::Result<Checksums> {
    let is_golden = |path: &String| path.contains("/golden/") && !path.ends_with(".md");
    let entry = |path: String| {
        let checksum = Sha256::digest(fs::read(root.join(&path))?);
        Ok((path, format!("{checksum:x}")))
    };
    files::list(root)?.into_iter().filter(is_golden).map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_additions_but_rejects_changes_and_deletions() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let file = dir.path().join("proto/golden/entry.bin");
        fs::create_dir_all(root.join("proto/golden")).unwrap();
        fs::write(root.join(LIST), "").unwrap();
        let findings = || check(root).unwrap().into_iter().map(|finding| finding.message).collect::<String>();

        fs::write(&file, [0xff, 1]).unwrap();
        assert!(findings().contains("not frozen yet"));
        assert_eq!(lock(root).unwrap(), 1);
        assert_eq!(findings(), "");

        fs::write(&file, [0xff, 2]).unwrap();
        assert_eq!(lock(root).unwrap(), 0);
        assert!(findings().contains("modified or deleted"));

        fs::remove_file(&file).unwrap();
        assert_eq!(lock(root).unwrap(), 0);
        assert!(findings().contains("modified or deleted"));
    }
}
