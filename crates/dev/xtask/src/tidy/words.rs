//! Checks for forbidden words and characters in file contents and names.

use super::source_file::SourceFile;
use crate::Finding;

/// Markers of unfinished work. Each is split in two so that this file passes the check.
const UNFINISHED_MARKERS: [&str; 3] = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X")];

/// Generic module names that tend to accumulate unrelated code.
const GENERIC_NAMES: [&str; 8] =
    ["util", "utils", "helper", "helpers", "common", "manager", "managers", "misc"];

/// Returns whether the file is handwritten code or documentation, as opposed to data such as service models.
pub(super) fn is_prose_or_code(path: &str) -> bool {
    let extensions = [".rs", ".toml", ".md", ".proto", ".sh", ".py", ".service", ".yml", ".yaml", ".ci/run"];
    extensions.iter().any(|extension| path.ends_with(extension))
}

/// Returns whether `text` contains `word` as a whole word.
pub(super) fn has_word(text: &str, word: &str) -> bool {
    let is_part = |character: Option<char>| {
        character.is_some_and(|character| character.is_alphanumeric() || character == '_')
    };
    text.match_indices(word).any(|(position, _)| {
        let before = text.get(..position).and_then(|before| before.chars().next_back());
        let after = text.get(position + word.len()..).and_then(|after| after.chars().next());
        !is_part(before) && !is_part(after)
    })
}

/// Reports markers of unfinished work.
#[must_use]
pub fn check_unfinished(file: &SourceFile) -> Vec<Finding> {
    if !is_prose_or_code(&file.path) {
        return Vec::new();
    }
    let message =
        |mark| format!("{mark}: finish the work, or file an issue and document the current behaviour here");
    file.lines()
        .flat_map(|(number, line)| UNFINISHED_MARKERS.iter().map(move |mark| (number, line, *mark)))
        .filter(|(_, line, mark)| has_word(line, mark))
        .map(|(number, _, mark)| Finding::new(&file.path, number, message(mark)))
        .collect()
}

/// Reports lines that end in a space or a tab.
#[must_use]
pub fn check_trailing_space(file: &SourceFile) -> Vec<Finding> {
    if !is_prose_or_code(&file.path) {
        return Vec::new();
    }
    file.lines()
        .filter(|(_, line)| line.ends_with([' ', '\t']))
        .map(|(number, _)| {
            Finding::new(&file.path, number, "trailing whitespace: remove it (`cargo xtask fix`)")
        })
        .collect()
}

/// Reports files, directories and modules with generic names.
#[must_use]
pub fn check_name(file: &SourceFile) -> Vec<Finding> {
    let message = |name: &str| format!("`{name}` is too generic: name the module after its contents");
    let mut findings = Vec::new();
    for part in file.path.split('/') {
        let stem = part.split('.').next().unwrap_or_default();
        if GENERIC_NAMES.contains(&stem) {
            findings.push(Finding::new(&file.path, 0, message(stem)));
        }
    }
    if !file.is_rust() {
        return findings;
    }
    for (number, line) in file.lines() {
        let declaration = line.trim().trim_start_matches("pub ").trim_start_matches("pub(crate) ");
        let name = declaration.strip_prefix("mod ").map(|rest| rest.trim_end_matches([' ', '{', ';']));
        if let Some(name) = name.filter(|name| GENERIC_NAMES.contains(name)) {
            findings.push(Finding::new(&file.path, number, message(name)));
        }
    }
    findings
}

/// Reports `allow` attributes without a reason. `expect` is preferred because it warns once the exception is
/// no longer needed.
#[must_use]
pub fn check_allow(file: &SourceFile) -> Vec<Finding> {
    if !file.is_rust() || file.is_generated() {
        return Vec::new();
    }
    let lines: Vec<&str> = file.text.lines().collect();
    let is_allow =
        |line: &str| ["#[allow(", "#![allow("].iter().any(|start| line.trim_start().starts_with(start));
    // rustfmt may have wrapped the attribute over several lines.
    let has_reason = |position: usize| {
        let attribute = lines.iter().skip(position);
        let end = attribute.clone().position(|line| line.contains(']')).unwrap_or_default();
        attribute.take(end + 1).any(|line| line.contains("reason = "))
    };
    file.lines()
        .filter(|(number, line)| is_allow(line) && !has_reason(number - 1))
        .map(|(number, _)| {
            let message = "lint allowed without a reason: write `#[expect(LINT, reason = \"..\")]`";
            Finding::new(&file.path, number, message)
        })
        .collect()
}

/// Reports paths that exist only on the author's host.
#[must_use]
pub fn check_machine_paths(files: &[SourceFile], machine_paths: &[String]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in files {
        for (number, line) in file.lines() {
            for path in machine_paths.iter().filter(|path| has_path(line, path)) {
                let message = format!(
                    "`{path}` is specific to this host: take the path from an argument or use a \
                     temporary directory"
                );
                findings.push(Finding::new(&file.path, number, message));
            }
        }
    }
    findings
}

/// Returns whether `line` contains a path that starts with the directory `path`. Matches in the middle of
/// another path are ignored.
fn has_path(line: &str, path: &str) -> bool {
    let is_part = |character: char| character.is_alphanumeric() || "_-.}/".contains(character);
    line.match_indices(path).any(|(position, _)| {
        let before = line.get(..position).and_then(|before| before.chars().next_back());
        let after = line.get(position + path.len()..).and_then(|after| after.chars().next());
        !before.is_some_and(is_part) && after == Some('/')
    })
}
