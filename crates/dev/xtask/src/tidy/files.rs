//! Lists the repository's files and checks its layout.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use super::source_file::SourceFile;
use crate::Finding;

/// Required top-level entries. Apart from dotfiles, no others are allowed.
const TOP_LEVEL: [&str; 8] =
    ["Cargo.lock", "Cargo.toml", "LICENSE", "README.md", "chaos-tests", "crates", "deploy", "proto"];

/// Directories to skip when git is unavailable.
const IGNORED_DIRS: [&str; 4] = ["target", ".git", ".venv", "__pycache__"];

/// Reads every file in the repository. Files that are not UTF-8 get an empty text.
///
/// # Errors
///
/// Returns an error if a directory or file cannot be read.
pub fn read_all(root: &Path) -> std::io::Result<Vec<SourceFile>> {
    let read = |path: String| {
        let bytes = std::fs::read(root.join(&path))?;
        Ok(SourceFile { path, text: String::from_utf8(bytes).unwrap_or_default() })
    };
    list(root)?.into_iter().map(read).collect()
}

/// Lists the files of the repository, relative to `root`.
pub(crate) fn list(root: &Path) -> std::io::Result<Vec<String>> {
    listed_by_git(root).map_or_else(|| walk(root), Ok)
}

/// Lists tracked files and untracked files that are not ignored. Returns `None` if git or the repository is
/// unavailable.
fn listed_by_git(root: &Path) -> Option<Vec<String>> {
    let arguments = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let output = Command::new("git").args(arguments).current_dir(root).output().ok()?;
    let text = output.status.success().then(|| String::from_utf8(output.stdout).ok())??;
    let paths: BTreeSet<String> = text
        .split('\0')
        .filter(|path| !path.is_empty() && root.join(path).is_file())
        .map(Into::into)
        .collect();
    (!paths.is_empty()).then(|| paths.into_iter().collect())
}

/// Lists the files below `root` without consulting git.
pub(crate) fn walk(root: &Path) -> std::io::Result<Vec<String>> {
    let mut paths = Vec::new();
    let mut pending_dirs = vec![String::new()];
    while let Some(dir) = pending_dirs.pop() {
        for entry in std::fs::read_dir(root.join(&dir))? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = if dir.is_empty() { name.clone() } else { format!("{dir}/{name}") };
            let kind = entry.file_type()?;
            if kind.is_dir() && !IGNORED_DIRS.contains(&name.as_str()) {
                pending_dirs.push(path);
            } else if kind.is_file() {
                paths.push(path);
            }
        }
    }
    paths.sort();
    Ok(paths)
}

/// Returns the paths specific to this host: the repository root and the home directory.
#[must_use]
pub fn machine_paths(root: &Path) -> Vec<String> {
    let home = std::env::var("HOME").unwrap_or_default();
    // Ignore a single-component root such as `/src`, which is too likely to match a container path. The home
    // directory is included even if it has one component.
    let root = root.to_string_lossy().into_owned();
    let root = if root.matches('/').count() > 1 { root } else { String::new() };
    [root, home].into_iter().filter(|path| path.len() > 1).collect()
}

/// Reports missing and unexpected top-level entries.
#[must_use]
pub fn check_top_level(paths: &[&str]) -> Vec<Finding> {
    let present: BTreeSet<&str> = paths.iter().filter_map(|path| path.split('/').next()).collect();
    let stray =
        present.iter().filter(|name| !name.starts_with('.') && !TOP_LEVEL.contains(name)).map(|name| {
            Finding::new(
                name,
                0,
                "is not allowed at the top level: move it into crates, deploy or chaos-tests",
            )
        });
    let missing = TOP_LEVEL
        .iter()
        .filter(|name| !present.contains(*name))
        .map(|name| Finding::new(name, 0, "is missing from the top level of the repository"));
    stray.chain(missing).collect()
}

/// Reports Rust files below a `src` directory that no `mod` declaration includes, and that are therefore
/// never compiled.
#[must_use]
pub fn check_reachable(files: &[SourceFile]) -> Vec<Finding> {
    let text_of = |path: &str| files.iter().find(|file| file.path == path).map(|file| file.text.as_str());
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        let Some((dir, name)) = file.path.rsplit_once('/') else { continue };
        let is_root = matches!(name, "lib.rs" | "main.rs") || dir.ends_with("/src/bin");
        if is_root || !format!("{dir}/").contains("/src/") {
            continue;
        }
        // `a/mod.rs` is declared in the parent module of `a`; `a/b.rs` is declared in `a/mod.rs` or `a.rs`.
        let (dir, stem) = match name {
            "mod.rs" => dir.rsplit_once('/').unwrap_or_default(),
            _ => (dir, name.trim_end_matches(".rs")),
        };
        let parents =
            [format!("{dir}/lib.rs"), format!("{dir}/main.rs"), format!("{dir}/mod.rs"), format!("{dir}.rs")];
        let declaration = format!("mod {stem};");
        if !parents.iter().filter_map(|parent| text_of(parent)).any(|text| text.contains(&declaration)) {
            let message =
                format!("is never compiled: add `mod {stem};` to its parent module, or delete the file");
            findings.push(Finding::new(&file.path, 0, message));
        }
    }
    findings
}
