//! Dependencies are declared once, in the workspace's manifest, each with the reason for it.

use super::source_file::SourceFile;
use crate::Finding;

/// The lines of a manifest with the section they stand in.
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

/// In `[workspace.dependencies]` each foreign crate stands below a comment: its own or that of its group. A group ends at
/// an empty line.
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
                "has no reason: say in a comment above it why it is used",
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

/// A crate takes its dependencies from the workspace.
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
            let message = "has a version of its own: declare it in the workspace's Cargo.toml and write `.workspace = true`";
            Finding::new(&file.path, number, message)
        })
        .collect()
}

/// A crate does not choose features of foreign crates: what is built would depend on which crate is built.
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
            Finding::new(&file.path, number, "chooses features: choose them in the workspace's Cargo.toml")
        })
        .collect()
}
