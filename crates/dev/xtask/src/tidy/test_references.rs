//! Checks that the tests cited by the threat model and the list of fixed bugs exist.

use super::source_file::SourceFile;
use crate::Finding;

const PAGE: &str = "chaos-tests/README.md";
/// Headings of the sections that cite tests from any crate.
const TITLES: [&str; 2] = ["## What must not happen", "## Bugs that were found"];

/// Checks that each
/// `` `crate::path::test` `` in these sections is a test in `crates/CRATE/(src|tests)/PATH.rs`. The cited
/// path omits `tests` and `mod`.
#[must_use]
pub fn check(files: &[SourceFile]) -> Vec<Finding> {
    let Some(page) = files.iter().find(|file| file.path == PAGE) else { return Vec::new() };
    let mut findings = Vec::new();
    let mut in_checked_section = false;
    for (number, line) in page.lines() {
        if line.starts_with("## ") {
            in_checked_section = TITLES.contains(&line);
        }
        if !in_checked_section {
            continue;
        }
        let names = line.split('`').skip(1).step_by(2).filter(|word| word.contains("::"));
        for name in names.filter(|name| !test_exists(files, name)) {
            findings.push(Finding::new(
                PAGE,
                number,
                format!("test `{name}` does not exist: cite an existing test, or state that there is none"),
            ));
        }
    }
    findings
}

fn test_exists(files: &[SourceFile], name: &str) -> bool {
    let Some((module_path, test)) = name.rsplit_once("::") else { return false };
    let mut in_module =
        files.iter().filter(|file| module_of(&file.path).is_some_and(|module| module == module_path));
    in_module.any(|file| file.test_functions().any(|function| function == test))
}

/// Returns the module path of a file, such as `agent::endpoint::relay` for
/// `crates/instance/agent/src/endpoint/relay.rs`.
fn module_of(path: &str) -> Option<String> {
    let path = match path.strip_prefix("crates/") {
        Some(path) if !path.starts_with("barque/") => path.split_once('/')?.1.trim_start_matches("shared/"),
        ungrouped => ungrouped.unwrap_or(path),
    };
    let path = path.strip_suffix(".rs")?;
    let parts: Vec<&str> =
        path.split('/').filter(|part| !["src", "tests", "mod", "lib"].contains(part)).collect();
    Some(parts.join("::"))
}
