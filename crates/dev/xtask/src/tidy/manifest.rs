//! Checks that dependencies are declared only in the workspace manifest, each with a reason.

use super::source_file::SourceFile;
use crate::Finding;

/// Returns the line number, section and text of each line of a manifest, except section headers.
fn sections(file: &SourceFile) -> Vec<(usize, &str, &str)> {
    let mut section = "";
    let mut lines = Vec::new();
    for (number, line) in file.lines() {
        let line = line.trim();
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']);
        } else {
            lines.push((number, section, line));
        }
    }
    lines
}

/// Checks that each third-party crate in `[workspace.dependencies]` is preceded by a comment for it or its
/// group. A blank line ends a group.
#[must_use]
pub fn check_reasons(file: &SourceFile) -> Vec<Finding> {
    if file.path != "Cargo.toml" {
        return Vec::new();
    }
    let mut has_reason = false;
    let mut findings = Vec::new();
    for (number, section, line) in sections(file) {
        if section != "workspace.dependencies" {
            continue;
        }
        if line.is_empty() {
            has_reason = false;
        } else if line.starts_with('#') {
            has_reason = true;
        } else if !has_reason && !line.contains("path = ") {
            findings.push(Finding::new(
                &file.path,
                number,
                "dependency has no reason: add a comment above it that explains why it is used",
            ));
        }
    }
    findings
}

/// Excludes `workspace-hack`, whose purpose is to select features of indirect dependencies.
fn is_member(file: &SourceFile) -> bool {
    file.path.ends_with("/Cargo.toml") && file.path != "crates/dev/workspace-hack/Cargo.toml"
}

fn is_dependencies(section: &str) -> bool {
    section.ends_with("dependencies")
}

/// Checks that a crate inherits its dependencies from the workspace.
#[must_use]
pub fn check_inheritance(file: &SourceFile) -> Vec<Finding> {
    if !is_member(file) {
        return Vec::new();
    }
    let is_declaration = |line: &str| !line.is_empty() && !line.starts_with('#') && line.contains('=');
    sections(file)
        .into_iter()
        .filter(|(_, section, line)| is_dependencies(section) && is_declaration(line))
        .filter(|(_, _, line)| !line.replace(' ', "").contains("workspace=true"))
        .map(|(number, _, _)| {
            let message = "dependency is not inherited: declare it in the workspace's Cargo.toml and write \
             `.workspace = true`";
            Finding::new(&file.path, number, message)
        })
        .collect()
}

/// Checks that a crate selects no features of third-party crates, which would make their build depend on the
/// selected package.
#[must_use]
pub fn check_features(file: &SourceFile) -> Vec<Finding> {
    if !is_member(file) {
        return Vec::new();
    }
    sections(file)
        .into_iter()
        .filter(|(_, section, line)| is_dependencies(section) && line.contains("features"))
        .filter(|(_, _, line)| !line.starts_with("barque-"))
        .map(|(number, _, _)| {
            Finding::new(
                &file.path,
                number,
                "dependency selects features: select them in the workspace's Cargo.toml",
            )
        })
        .collect()
}
