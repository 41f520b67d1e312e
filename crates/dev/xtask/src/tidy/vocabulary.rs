//! Rejects words for which the field has a standard term, so that readers can search for the concepts they
//! know.

use std::collections::HashMap;
use std::sync::LazyLock;

use super::SourceFile;
use super::words::is_prose_or_code;
use crate::Finding;

/// Maps each rejected word to the term to use instead.
static REJECTED: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    let lines = include_str!("vocabulary.txt").lines().filter(|line| !line.starts_with('#'));
    let entries = lines.filter_map(|line| line.split_once(": "));
    entries.flat_map(|(words, advice)| words.split(' ').map(move |word| (word, advice))).collect()
});

/// Exempts a line whose wording is not ours to choose, such as the name of a Unix account or a stored key.
const EXEMPTION: &str = "vocabulary: ";

/// Reports each rejected word in the path or text of `file`, including words inside `snake_case` and
/// `CamelCase` names.
///
/// A line is exempt if it or the line before it contains `vocabulary: REASON`.
#[must_use]
pub fn check(file: &SourceFile) -> Vec<Finding> {
    if !is_prose_or_code(&file.path) || file.is_generated() {
        return Vec::new();
    }
    let mut findings = Vec::new();
    let mut previous = "";
    for (number, line) in [(0, file.path.as_str())].into_iter().chain(file.lines()) {
        if !line.contains(EXEMPTION) && !previous.contains(EXEMPTION) {
            findings.extend(words(line).filter_map(|word| {
                let advice = REJECTED.get(word.to_ascii_lowercase().as_str())?;
                Some(Finding::new(
                    &file.path,
                    number,
                    format!("`{word}` is not a standard term; use: {advice}"),
                ))
            }));
        }
        previous = line;
    }
    findings
}

/// Splits `line` at punctuation and at the word boundaries of `CamelCase`. Skips encoded data such as base64.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let tokens = line.split(|character: char| !character.is_alphanumeric());
    tokens.filter(|token| token.bytes().all(|byte| byte.is_ascii_alphabetic())).flat_map(|token| {
        let mut rest = token;
        std::iter::from_fn(move || {
            let is_boundary = |pair: &[u8]| matches!(pair, [b'a'..=b'z', b'A'..=b'Z']);
            let end = rest.as_bytes().windows(2).position(is_boundary).map_or(rest.len(), |at| at + 1);
            let (word, tail) = rest.split_at(end);
            rest = tail;
            (!word.is_empty()).then_some(word)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_with_findings(path: &str, text: &str) -> Vec<usize> {
        check(&SourceFile::new(path, text)).iter().map(|finding| finding.line).collect()
    }

    #[test]
    fn finds_words_in_prose_identifiers_and_paths() {
        let (path, text) =
            // vocabulary: test input
            ("src/door.rs", "// Nobody reads it.\nconst PATIENCE_MS: u8;\nstruct MetadataDoor;");
        assert_eq!(lines_with_findings(path, text), [0, 1, 2, 3]);
    }

    #[test]
    fn accepts_longer_words_and_exempt_lines() {
        // vocabulary: test input
        let text = "// The history of this shell.\n// vocabulary: a Unix account\nrun_as(\"nobody\");";
        assert_eq!(lines_with_findings("src/user.rs", text), [0; 0]);
    }
}
