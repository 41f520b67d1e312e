//! Requires typed errors in non-test code.

use super::size::test_lines;
use super::source_file::SourceFile;
use crate::Finding;

const MESSAGE: &str =
    "uses a string as an error type: define an error type with thiserror, or use anyhow in a developer tool";

/// Rejects `String` and `&str` as the error of a `Result` or as an associated `Err` or `Error` type.
#[must_use]
pub fn check(file: &SourceFile) -> Vec<Finding> {
    if !file.is_rust() || file.is_generated() {
        return Vec::new();
    }
    // Tests and comments become empty lines, which preserves line numbers.
    let lines = file.text.lines().zip(test_lines(file));
    let lines =
        lines.map(|(line, is_test)| if is_test || line.trim_start().starts_with("//") { "" } else { line });
    let code = lines.collect::<Vec<_>>().join("\n");

    let mut offsets = Vec::new();
    for (offset, prefix) in code.match_indices("Result<") {
        if second_argument(&code[offset + prefix.len()..]).is_some_and(is_string) {
            offsets.push(offset);
        }
    }
    for (offset, prefix) in code.match_indices("type Err = ").chain(code.match_indices("type Error = ")) {
        if code[offset + prefix.len()..].split(';').next().is_some_and(is_string) {
            offsets.push(offset);
        }
    }
    offsets.sort_unstable();
    let finding = |offset: usize| Finding::new(&file.path, code[..offset].matches('\n').count() + 1, MESSAGE);
    offsets.into_iter().map(finding).collect()
}

/// Returns the second generic argument, given the text that follows the opening `<`.
fn second_argument(text: &str) -> Option<&str> {
    let mut depth = 0_usize;
    let mut start = None;
    for (offset, character) in text.char_indices() {
        match (character, depth) {
            ('>', _) if text[..offset].ends_with('-') => {}
            (',', 0) if start.is_none() => start = Some(offset + 1),
            (',' | '>', 0) => return Some(&text[start?..offset]),
            ('<' | '(' | '[', _) => depth += 1,
            ('>' | ')' | ']', _) => depth = depth.checked_sub(1)?,
            _ => {}
        }
    }
    None
}

fn is_string(name: &str) -> bool {
    matches!(name.trim(), "String" | "&str" | "&'static str")
}
