//! Scratch workspaces: modified or historical copies of the sources that are built below `target/`.
//!
//! A scratch workspace shares Cargo's build directory with the checkout, so third-party dependencies are
//! compiled only once. Cargo identifies a workspace crate by its path relative to the workspace root, so the
//! copy would overwrite the checkout's artifacts. Two settings prevent that: a `RUSTC_WORKSPACE_WRAPPER`,
//! whose path Cargo mixes into the hash of workspace crates only, and a separate target directory for the
//! final binaries.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::MetadataCommand;

use crate::tidy::files;

/// File contents by path relative to the workspace root.
pub type Tree = BTreeMap<String, Vec<u8>>;

/// Reads every file of the checkout, including uncommitted changes.
///
/// # Errors
/// If a file cannot be read.
pub fn read_checkout(root: &Path) -> io::Result<Tree> {
    files::list(root)?.into_iter().map(|path| Ok((path.clone(), fs::read(root.join(path))?))).collect()
}

/// A scratch workspace, locked against other xtask processes until it is dropped.
#[derive(Debug)]
pub struct Scratch {
    root: PathBuf,
    dir: PathBuf,
    _lock: File,
}

impl Scratch {
    /// Opens or creates `target/NAME` in the checkout at `root`. Waits while another process uses it.
    ///
    /// # Errors
    /// If the directory cannot be created or locked.
    pub fn open(root: &Path, name: &str) -> io::Result<Self> {
        let dir = root.join("target").join(name);
        fs::create_dir_all(dir.join("source"))?;
        let lock = File::create(dir.join("lock"))?;
        lock.lock()?;
        Ok(Self { root: root.to_owned(), dir, _lock: lock })
    }

    /// The directory that contains `source/` and the built binaries.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Makes `source/` equal to `tree`. Unchanged files keep their modification time, so Cargo does not
    /// rebuild them.
    ///
    /// # Errors
    /// If a file cannot be written or removed.
    pub fn sync(&self, tree: &Tree) -> io::Result<()> {
        let source = self.dir.join("source");
        for stale in files::walk(&source)?.iter().filter(|path| !tree.contains_key(*path)) {
            let stale = source.join(stale);
            fs::remove_file(&stale)?;
            // Cargo rejects an empty directory that matches the `members` glob.
            let _not_empty =
                stale.ancestors().skip(1).take_while(|dir| *dir != source).try_for_each(fs::remove_dir);
        }
        for (path, content) in tree {
            let path = source.join(path);
            if !fs::read(&path).is_ok_and(|present| present == *content) {
                fs::create_dir_all(path.parent().unwrap_or(&source))?;
                fs::write(path, content)?;
            }
        }
        Ok(())
    }

    /// Builds `packages` in the dev profile and returns the directory that contains their binaries.
    ///
    /// # Errors
    /// If the build fails. The error contains the compiler's output.
    pub fn build(&self, packages: &[&str], incremental: bool) -> io::Result<PathBuf> {
        let wrapper = self.dir.join("rustc-wrapper");
        if !wrapper.exists() {
            // Patched and historical sources need not be free of warnings.
            fs::write(&wrapper, "#!/bin/sh\nexec \"$@\" --cap-lints allow\n")?;
            fs::set_permissions(&wrapper, Permissions::from_mode(0o755))?;
        }
        let metadata =
            MetadataCommand::new().current_dir(&self.root).no_deps().exec().map_err(io::Error::other)?;
        let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
            // Cargo reads its configuration from the working directory, and it must match the checkout's.
            .current_dir(&self.root)
            .args(["build", "--quiet", "--manifest-path"])
            .arg(self.dir.join("source/Cargo.toml"))
            .args(packages.iter().flat_map(|package| ["--package", package]))
            .env("CARGO_BUILD_BUILD_DIR", metadata.build_directory.unwrap_or(metadata.target_directory))
            .env("CARGO_TARGET_DIR", &self.dir)
            .env("CARGO_INCREMENTAL", if incremental { "1" } else { "0" })
            .env("RUSTC_WORKSPACE_WRAPPER", &wrapper)
            .output()?;
        if !output.status.success() {
            let compiler = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("failed to build {}:\n{compiler}", packages.join(", "))));
        }
        Ok(self.dir.join("debug"))
    }
}
