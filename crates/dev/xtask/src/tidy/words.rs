//! Words and characters that do not belong into a file or its name.

use super::source_file::SourceFile;
use crate::Finding;

/// Marks of unfinished work. Written in two halves, so that this file does not break its own rule.
const UNFINISHED: [&str; 3] = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X")];

/// Names that say nothing, so that everything ends up there.
const EMPTY_NAMES: [&str; 8] =
    ["util", "utils", "helper", "helpers", "common", "manager", "managers", "misc"];

/// Files that people read and write line by line. Service models and other data are not.
fn is_prose_or_code(path: &str) -> bool {
    let extensions = [".rs", ".toml", ".md", ".proto", ".sh", ".py", ".service", ".yml", ".yaml", ".ci/run"];
    extensions.iter().any(|extension| path.ends_with(extension))
}

/// Whether `word` stands in `text` by itself.
pub(super) fn has_word(text: &str, word: &str) -> bool {
    let is_part =
        |character: Option<char>| character.is_some_and(|each| each.is_alphanumeric() || each == '_');
    text.match_indices(word).any(|(position, _)| {
        let before = text.get(..position).and_then(|before| before.chars().next_back());
        let after = text.get(position + word.len()..).and_then(|after| after.chars().next());
        !is_part(before) && !is_part(after)
    })
}

/// Nothing says that it is unfinished.
#[must_use]
pub fn check_unfinished(file: &SourceFile) -> Vec<Finding> {
    if !is_prose_or_code(&file.path) {
        return Vec::new();
    }
    let message = |mark| format!("{mark}: finish it, or file an issue and say here what holds today");
    file.lines()
        .flat_map(|(number, line)| UNFINISHED.iter().map(move |mark| (number, line, *mark)))
        .filter(|(_, line, mark)| has_word(line, mark))
        .map(|(number, _, mark)| Finding::new(&file.path, number, message(mark)))
        .collect()
}

/// No line ends in a space or a tab.
#[must_use]
pub fn check_trailing_space(file: &SourceFile) -> Vec<Finding> {
    if !is_prose_or_code(&file.path) {
        return Vec::new();
    }
    file.lines()
        .filter(|(_, line)| line.ends_with([' ', '\t']))
        .map(|(number, _)| Finding::new(&file.path, number, "ends in a space: remove it (`cargo xtask fix`)"))
        .collect()
}

/// Files and modules are named after what they hold.
#[must_use]
pub fn check_name(file: &SourceFile) -> Vec<Finding> {
    let message = |name: &str| format!("`{name}` says nothing: name it after the noun it holds");
    let mut findings = Vec::new();
    for part in file.path.split('/') {
        let stem = part.split('.').next().unwrap_or_default();
        if EMPTY_NAMES.contains(&stem) {
            findings.push(Finding::new(&file.path, 0, message(stem)));
        }
    }
    if !file.is_rust() {
        return findings;
    }
    for (number, line) in file.lines() {
        let declaration = line.trim().trim_start_matches("pub ").trim_start_matches("pub(crate) ");
        let name = declaration.strip_prefix("mod ").map(|rest| rest.trim_end_matches([' ', '{', ';']));
        if let Some(name) = name.filter(|name| EMPTY_NAMES.contains(name)) {
            findings.push(Finding::new(&file.path, number, message(name)));
        }
    }
    findings
}

/// An exception to a lint says why, and disappears when it is no longer needed: `expect` does both.
#[must_use]
pub fn check_allow(file: &SourceFile) -> Vec<Finding> {
    if !file.is_rust() || file.is_generated() {
        return Vec::new();
    }
    let lines: Vec<&str> = file.text.lines().collect();
    let is_allow =
        |line: &str| ["#[allow(", "#![allow("].iter().any(|start| line.trim_start().starts_with(start));
    // rustfmt may have broken the attribute over some lines.
    let has_reason = |position: usize| {
        let attribute = lines.iter().skip(position);
        let end = attribute.clone().position(|line| line.contains(']')).unwrap_or_default();
        attribute.take(end + 1).any(|line| line.contains("reason = "))
    };
    file.lines()
        .filter(|(number, line)| is_allow(line) && !has_reason(number - 1))
        .map(|(number, _)| {
            let message = "allows a lint without a reason: write `#[expect(LINT, reason = \"..\")]`";
            Finding::new(&file.path, number, message)
        })
        .collect()
}

/// No file names a place that exists on the author's machine alone.
#[must_use]
pub fn check_machine_paths(files: &[SourceFile], machine_paths: &[String]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in files {
        for (number, line) in file.lines() {
            for path in machine_paths.iter().filter(|path| has_path(line, path)) {
                let message = format!(
                    "names `{path}`, a path of this machine: take it from an argument, or from a temporary directory"
                );
                findings.push(Finding::new(&file.path, number, message));
            }
        }
    }
    findings
}

/// Whether `path` stands in `line` as a path or the front of one, and not as the middle of another.
fn has_path(line: &str, path: &str) -> bool {
    let is_part = |character: char| character.is_alphanumeric() || "_-.}/".contains(character);
    line.match_indices(path).any(|(position, _)| {
        let before = line.get(..position).and_then(|before| before.chars().next_back());
        let after = line.get(position + path.len()..).and_then(|after| after.chars().next());
        !before.is_some_and(is_part) && after == Some('/')
    })
}
