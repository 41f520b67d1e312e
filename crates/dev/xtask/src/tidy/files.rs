//! Which files there are, and which there may be.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use super::source_file::SourceFile;
use crate::Finding;

/// What stands at the top of the repository, besides dotfiles.
const TOP_LEVEL: [&str; 8] =
    ["Cargo.lock", "Cargo.toml", "LICENSE", "README.md", "chaos-tests", "crates", "deploy", "proto"];

/// Folders that no rule looks into where git is not there to say so.
const NOT_OURS: [&str; 4] = ["target", ".git", ".venv", "__pycache__"];

/// Every file of the repository. Those that are no text have an empty one.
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

/// What git knows, and what it would add; `None` where there is no git or no repository.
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
    let (mut paths, mut folders) = (Vec::new(), vec![String::new()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(root.join(&folder))? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = if folder.is_empty() { name.clone() } else { format!("{folder}/{name}") };
            let kind = entry.file_type()?;
            if kind.is_dir() && !NOT_OURS.contains(&name.as_str()) {
                folders.push(path);
            } else if kind.is_file() {
                paths.push(path);
            }
        }
    }
    paths.sort();
    Ok(paths)
}

/// Paths that mean something on this machine alone: where the repository lies and whose home it is.
#[must_use]
pub fn machine_paths(root: &Path) -> Vec<String> {
    let home = std::env::var("HOME").unwrap_or_default();
    // A path of one part, as `/src`, is too likely a path inside a container; a home is one even so.
    let root = root.to_string_lossy().into_owned();
    let root = if root.matches('/').count() > 1 { root } else { String::new() };
    [root, home].into_iter().filter(|path| path.len() > 1).collect()
}

/// The top level is exactly what the design says.
#[must_use]
pub fn check_top_level(paths: &[&str]) -> Vec<Finding> {
    let present: BTreeSet<&str> = paths.iter().filter_map(|path| path.split('/').next()).collect();
    let stray =
        present.iter().filter(|name| !name.starts_with('.') && !TOP_LEVEL.contains(name)).map(|name| {
            Finding::new(name, 0, "does not belong at the top: move it into crates, deploy or chaos-tests")
        });
    let missing = TOP_LEVEL
        .iter()
        .filter(|name| !present.contains(*name))
        .map(|name| Finding::new(name, 0, "is missing at the top of the repository"));
    stray.chain(missing).collect()
}

/// Every Rust file below a `src` is a module of its crate; others are never compiled and rot.
#[must_use]
pub fn check_reachable(files: &[SourceFile]) -> Vec<Finding> {
    let text_of = |path: &str| files.iter().find(|file| file.path == path).map(|file| file.text.as_str());
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        let Some((folder, name)) = file.path.rsplit_once('/') else { continue };
        let is_root = matches!(name, "lib.rs" | "main.rs") || folder.ends_with("/src/bin");
        if is_root || !format!("{folder}/").contains("/src/") {
            continue;
        }
        // The module `a/mod.rs` is declared beside the folder `a`, `a/b.rs` in `a/mod.rs` or `a.rs`.
        let (folder, stem) = match name {
            "mod.rs" => folder.rsplit_once('/').unwrap_or_default(),
            _ => (folder, name.trim_end_matches(".rs")),
        };
        let parents = [
            format!("{folder}/lib.rs"),
            format!("{folder}/main.rs"),
            format!("{folder}/mod.rs"),
            format!("{folder}.rs"),
        ];
        let declaration = format!("mod {stem};");
        if !parents.iter().filter_map(|parent| text_of(parent)).any(|text| text.contains(&declaration)) {
            let message =
                format!("is compiled by nobody: add `mod {stem};` to its parent, or delete the file");
            findings.push(Finding::new(&file.path, 0, message));
        }
    }
    findings
}
