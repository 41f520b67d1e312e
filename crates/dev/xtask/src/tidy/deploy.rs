//! The files in `deploy/` speak of options that exist.

use super::source_file::SourceFile;
use super::words::has_word;
use crate::Finding;

/// Each `--option` of a unit and each key of an example configuration is a word in the sources of the binary, which
/// names its options and keys by fields. Silent while the binary has no more than its `main.rs`.
#[must_use]
pub fn check(files: &[SourceFile]) -> Vec<Finding> {
    let sources: Vec<&SourceFile> =
        files.iter().filter(|file| file.path.starts_with("crates/barque/src/")).collect();
    if sources.len() < 2 {
        return Vec::new();
    }
    let exists = |word: &str| sources.iter().any(|file| has_word(&file.text, word));
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| file.path.starts_with("deploy/")) {
        for (number, line) in file.lines() {
            for word in words_of(&file.path, line).into_iter().filter(|word| !exists(word)) {
                let message =
                    format!("`{word}` is nothing that crates/barque reads: name what it reads, or remove it");
                findings.push(Finding::new(&file.path, number, message));
            }
        }
    }
    findings
}

/// The options or keys in a line, as the names of fields.
fn words_of(path: &str, line: &str) -> Vec<String> {
    if path.ends_with(".toml") && !line.starts_with('#') {
        let name = line.split_once('=').map_or(line, |(key, _)| key);
        let name = name.trim_matches(['[', ']', ' ']);
        return if name.is_empty() { Vec::new() } else { vec![name.into()] };
    }
    if path.ends_with(".service") && line.starts_with("ExecStart=") {
        let options = line.split_whitespace().filter_map(|word| word.strip_prefix("--"));
        return options.map(|option| option.replace('-', "_")).collect();
    }
    Vec::new()
}
