//! Every crate says what it is, what always holds, and what it refuses to know.

use super::source_file::SourceFile;
use crate::Finding;

/// `crates/x` of `crates/x/src/lib.rs`; `None` for every other file.
fn crate_of<'a>(path: &'a str, root_file: &str) -> Option<&'a str> {
    let folder = path.strip_suffix(root_file)?.strip_suffix("/src/")?;
    (folder.starts_with("crates/") || folder == "chaos-tests").then_some(folder)
}

/// A library's root begins with `//!` and has the parts **Invariants** and **Not here**; a binary's begins with `//!`.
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
            "begins without `//!`: say in one sentence what it is for",
        ));
    }
    for part in ["Invariants", "Not here"] {
        let has_part = file.text.lines().any(|line| line.starts_with("//!") && line.contains(part));
        if is_library && !has_part {
            let message =
                format!("its `//!` has no part `{part}`: say what always holds, and what lives elsewhere");
            findings.push(Finding::new(&file.path, 1, message));
        }
    }
    findings
}

/// Each crate stands in the map of `crates/README.md`, as `` `name` ``, where there is such a file.
#[must_use]
pub fn check_map(files: &[SourceFile]) -> Vec<Finding> {
    let Some(map) = files.iter().find(|file| file.path == "crates/README.md") else { return Vec::new() };
    let manifest = |file: &SourceFile| {
        let folder = file.path.strip_prefix("crates/")?.strip_suffix("/Cargo.toml")?;
        folder.rsplit('/').next().map(ToOwned::to_owned)
    };
    files
        .iter()
        .filter_map(manifest)
        .filter(|name| !map.text.contains(&format!("`{name}`")))
        .map(|name| {
            Finding::new("crates/README.md", 0, format!("its map lacks `{name}`: add a line for the crate"))
        })
        .collect()
}
