//! What the threat model promises, and what keeps bugs found, is shown by tests that there are.

use super::source_file::SourceFile;
use crate::Finding;

const PAGE: &str = "chaos-tests/README.md";
/// Where the page names tests of all crates.
const TITLES: [&str; 2] = ["## What must not happen", "## Bugs that were found"];

/// Each `` `crate::path::test` `` of these sections is a test in `crates/CRATE/(src|tests)/PATH.rs`. `tests` and `mod` are no part of
/// the path.
#[must_use]
pub fn check(files: &[SourceFile]) -> Vec<Finding> {
    let Some(page) = files.iter().find(|file| file.path == PAGE) else { return Vec::new() };
    let mut findings = Vec::new();
    let mut is_meant = false;
    for (number, line) in page.lines() {
        if line.starts_with("## ") {
            is_meant = TITLES.contains(&line);
        }
        if !is_meant {
            continue;
        }
        let names = line.split('`').skip(1).step_by(2).filter(|word| word.contains("::"));
        for name in names.filter(|name| !exists(files, name)) {
            findings.push(Finding::new(
                PAGE,
                number,
                format!("`{name}` is no test: name one, or say that there is none"),
            ));
        }
    }
    findings
}

fn exists(files: &[SourceFile], name: &str) -> bool {
    let Some((place, test)) = name.rsplit_once("::") else { return false };
    let head = format!("fn {test}(");
    files.iter().filter(|file| module_of(&file.path).is_some_and(|module| module == place)).any(|file| {
        let lines: Vec<&str> = file.text.lines().map(str::trim_start).collect();
        let begin = lines.iter().position(|line| line.trim_start_matches("async ").starts_with(&head));
        let above = begin.and_then(|begin| lines.get(..begin)).unwrap_or_default();
        let mut attributes = above.iter().rev().take_while(|line| line.starts_with("#["));
        attributes.any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"))
    })
}

/// `agent::endpoint::relay` of `crates/instance/agent/src/endpoint/relay.rs`.
fn module_of(path: &str) -> Option<String> {
    let path = match path.strip_prefix("crates/") {
        Some(path) if !path.starts_with("barque/") => path.split_once('/')?.1,
        ungrouped => ungrouped.unwrap_or(path),
    };
    let path = path.strip_suffix(".rs")?;
    let parts: Vec<&str> =
        path.split('/').filter(|part| !["src", "tests", "mod", "lib"].contains(part)).collect();
    Some(parts.join("::"))
}
