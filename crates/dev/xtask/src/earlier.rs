//! Builds `barque` from an earlier commit, for the rolling upgrade test.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::scratch::{self, Scratch, Tree};

/// The oldest commit from which a rolling upgrade is supported.
pub const PINNED: &str = "ed054afff4f53261ef8bfbeb745eb437a657a6d8";

/// The version given to a commit that declares the current version: `barque upgrade` selects agents by their
/// version.
const RELABELED_VERSION: &str = "0.0.9";

/// The crate that unifies dependency features. It is copied into the earlier commit so that compiled
/// dependencies are reused.
const HACK: &str = "workspace-hack";

/// Builds `barque` from `revision` in the dev profile and returns its path. The binary is cached below
/// `target/`.
///
/// The Rust sources are the commit's own. Only the version number and the build settings in its manifest
/// change.
///
/// # Errors
/// If the revision is not in the repository (a shallow clone needs `git fetch --unshallow`), or does not
/// build.
pub fn build(root: &Path, revision: &str) -> io::Result<PathBuf> {
    let git = |arguments: &[&str]| output(Command::new("git").current_dir(root).args(arguments));
    let commit = git(&["rev-parse", "--verify", &format!("{revision}^{{commit}}")]).map_err(|error| {
        io::Error::other(format!(
            "failed to find commit {revision}; a shallow clone needs `git fetch --unshallow`: {error}"
        ))
    })?;
    let commit = String::from_utf8_lossy(&commit).trim().to_owned();
    let scratch = Scratch::open(root, &format!("earlier/{commit}"))?;
    let binary = scratch.dir().join("debug/barque");
    if binary.exists() {
        return Ok(binary);
    }
    let mut tree = Tree::new();
    let archive = git(&["archive", &commit])?;
    for entry in tar::Archive::new(archive.as_slice()).entries()? {
        let mut entry = entry?;
        if entry.header().entry_type().is_file() {
            let path = entry.path()?.to_string_lossy().into_owned();
            io::copy(&mut entry, tree.entry(path).or_default())?;
        }
    }
    let current = fs::read_to_string(root.join("Cargo.toml"))?;
    let manifest = tree.entry("Cargo.toml".into()).or_default();
    *manifest = adapt_manifest(&String::from_utf8_lossy(manifest), &current).into_bytes();
    let hack_dir = format!("crates/dev/{HACK}/");
    tree.extend(scratch::read_checkout(root)?.into_iter().filter(|(path, _)| path.starts_with(&hack_dir)));
    scratch.sync(&tree)?;
    scratch.build(&["barque", HACK], false)?;
    Ok(binary)
}

fn output(command: &mut Command) -> io::Result<Vec<u8>> {
    let output = command.output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    Ok(output.stdout)
}

/// Gives the earlier workspace manifest the current profiles, and a version that differs from the current
/// one.
fn adapt_manifest(earlier: &str, current: &str) -> String {
    let select = |manifest: &str, profiles: bool| -> String {
        let mut in_profile = false;
        let lines = manifest.split_inclusive('\n').filter(|line| {
            if line.starts_with('[') {
                in_profile = line.starts_with("[profile.");
            }
            in_profile == profiles
        });
        lines.collect()
    };
    let version = |version: &str| format!("\nversion = \"{version}\"\n");
    let rest =
        select(earlier, false).replacen(&version(env!("CARGO_PKG_VERSION")), &version(RELABELED_VERSION), 1);
    rest + &select(current, true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adapted_manifest_has_current_profiles_and_distinct_version() {
        let package = |version: &str| format!("[workspace.package]\nversion = \"{version}\"\n");
        let earlier = package(env!("CARGO_PKG_VERSION")) + "[profile.dev]\nopt-level = 1\n[patch.a]\nb = 1\n";
        let current = "[profile.dev]\ndebug = false\n[patch.c]\nd = 2\n";
        let expected = package(RELABELED_VERSION) + "[patch.a]\nb = 1\n[profile.dev]\ndebug = false\n";
        assert_eq!(adapt_manifest(&earlier, current), expected);
    }
}
