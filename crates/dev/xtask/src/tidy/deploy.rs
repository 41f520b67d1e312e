//! Checks that the files in `deploy/` use only options that exist.

use super::source_file::SourceFile;
use super::words::has_word;
use crate::Finding;

/// The directories that define the options and keys of masters and agents.
const SOURCE_DIRS: [&str; 2] = ["crates/barque/src/", "crates/program/daemon/src/"];

/// Checks that each `--option` in a systemd unit and each key in an example configuration appears as a word
/// in the binary's sources, where options and keys are field names. Reports nothing if `main.rs` is the
/// binary's only source file.
#[must_use]
pub fn check(files: &[SourceFile]) -> Vec<Finding> {
    let sources: Vec<&SourceFile> =
        files.iter().filter(|file| SOURCE_DIRS.iter().any(|dir| file.path.starts_with(dir))).collect();
    if sources.len() < 2 {
        return Vec::new();
    }
    let exists = |word: &str| sources.iter().any(|file| has_word(&file.text, word));
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| file.path.starts_with("deploy/")) {
        for (number, line) in file.lines() {
            for word in option_names(&file.path, line).into_iter().filter(|word| !exists(word)) {
                let message =
                    format!("`{word}` is not an option or key of crates/barque: correct or remove it");
                findings.push(Finding::new(&file.path, number, message));
            }
        }
    }
    findings
}

/// Returns the options or keys in a line, converted to field names.
fn option_names(path: &str, line: &str) -> Vec<String> {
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
