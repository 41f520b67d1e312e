//! Checks that every crate documents its purpose, its invariants and what is out of scope.

use super::source_file::SourceFile;
use crate::Finding;

/// Returns `crates/x` for `crates/x/src/ROOT_FILE`, and `None` for any other path.
fn crate_of<'a>(path: &'a str, root_file: &str) -> Option<&'a str> {
    let dir = path.strip_suffix(root_file)?.strip_suffix("/src/")?;
    (dir.starts_with("crates/") || dir == "chaos-tests").then_some(dir)
}

/// Checks that a crate root starts with `//!` and, for a library, has the parts **Invariants** and **Not
/// here**.
#[must_use]
pub fn check_header(file: &SourceFile) -> Vec<Finding> {
    let is_library = crate_of(&file.path, "lib.rs").is_some();
    if !is_library && crate_of(&file.path, "main.rs").is_none() {
        return Vec::new();
    }
    let mut findings = Vec::new();
    if !file.text.starts_with("//!") {
        findings.push(Finding::new(
            &file.path,
            1,
            "does not start with `//!`: describe the crate's purpose in one sentence",
        ));
    }
    for part in ["Invariants", "Not here"] {
        let has_part = file.text.lines().any(|line| line.starts_with("//!") && line.contains(part));
        if is_library && !has_part {
            let message = format!(
                "crate documentation lacks the `{part}` part: state the crate's invariants and what \
                 is out of scope"
            );
            findings.push(Finding::new(&file.path, 1, message));
        }
    }
    findings
}

/// Checks that `crates/README.md`, if it exists, lists every crate as `` `name` ``.
#[must_use]
pub fn check_map(files: &[SourceFile]) -> Vec<Finding> {
    let Some(map) = files.iter().find(|file| file.path == "crates/README.md") else { return Vec::new() };
    let manifest = |file: &SourceFile| {
        let dir = file.path.strip_prefix("crates/")?.strip_suffix("/Cargo.toml")?;
        dir.rsplit('/').next().map(ToOwned::to_owned)
    };
    files
        .iter()
        .filter_map(manifest)
        .filter(|name| !map.text.contains(&format!("`{name}`")))
        .map(|name| {
            Finding::new("crates/README.md", 0, format!("crate `{name}` is not listed: add a line for it"))
        })
        .collect()
}
