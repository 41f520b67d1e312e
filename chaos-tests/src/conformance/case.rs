//! The format of conformance cases.

use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The case files, one per topic.
const FILES: &[(&str, &str)] = &[
    // Listed first because its cases take a minute and should overlap with the rest.
    ("restart", include_str!("../../conformance/restart.json")),
    ("life", include_str!("../../conformance/life.json")),
    ("volumes", include_str!("../../conformance/volumes.json")),
    ("kernel", include_str!("../../conformance/kernel.json")),
    ("process", include_str!("../../conformance/process.json")),
    ("logs", include_str!("../../conformance/logs.json")),
    ("firelens", include_str!("../../conformance/firelens.json")),
    ("network", include_str!("../../conformance/network.json")),
];

/// A conformance case: a task definition and its expected outcome.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Case {
    /// The behaviour under test.
    #[serde(rename = "it")]
    pub(super) description: String,
    /// Containers of a setup task that shares the `task` fields and runs to completion first.
    #[serde(default)]
    pub(super) before: BTreeMap<String, Map<String, Value>>,
    /// Task definition fields other than the containers.
    #[serde(default)]
    pub(super) task: Map<String, Value>,
    /// Container definitions by name. `run` is shorthand for a whitespace-separated `command`.
    pub(super) containers: BTreeMap<String, Map<String, Value>>,
    /// Overrides for `RunTask`.
    #[serde(default)]
    pub(super) overrides: Value,
    /// If set, stops the task once it is RUNNING and each container with an expected exit code has logged
    /// this line. An empty string waits for no line.
    #[serde(default)]
    pub(super) stop: Option<String>,
    /// Expected results by container name.
    #[serde(default)]
    pub(super) expect: BTreeMap<String, Expected>,
    /// Expected `stopCode: stoppedReason` of the task.
    #[serde(default)]
    pub(super) stopped: Option<String>,
    /// Expected error when the task definition is registered.
    #[serde(default)]
    pub(super) refused: Option<String>,
    /// Runtimes that do not support the case, with the missing attribute. Placement must fail on them.
    #[serde(default)]
    pub(super) lacks: BTreeMap<String, String>,
    /// Optional host feature, as named in the placement failure. The case counts as unsupported if the
    /// feature is missing.
    #[serde(default)]
    pub(super) may_lack: Option<String>,
    #[serde(skip)]
    file: &'static str,
}

/// Expected result of a container.
#[derive(Debug, Clone, Deserialize)]
#[serde(untagged)]
pub(super) enum Expected {
    /// An exit code.
    Code(i64),
    /// Exit code 0 and exactly these log lines.
    Lines(Vec<String>),
    /// The long form.
    Expectation(Expectation),
}

/// All expectations for a container.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Expectation {
    /// Expected exit code. If unset, the container must have none.
    pub(super) exit_code: Option<i64>,
    /// Expected log lines. If unset, the log is not compared.
    pub(super) log: Option<Vec<String>>,
    /// Maximum number of log lines.
    pub(super) lines_max: Option<usize>,
    /// Expected `reason`. Defaults to none.
    #[serde(default)]
    pub(super) reason: String,
}

impl Expected {
    pub(super) fn expand(&self) -> Expectation {
        match self.clone() {
            Self::Code(code) => Expectation { exit_code: Some(code), ..Expectation::default() },
            Self::Lines(lines) => {
                Expectation { exit_code: Some(0), log: Some(lines), ..Expectation::default() }
            }
            Self::Expectation(whole) => whole,
        }
    }
}

impl Case {
    /// Returns `file: description`.
    pub(super) fn name(&self) -> String {
        format!("{}: {}", self.file, self.description)
    }
}

/// Returns all cases.
///
/// # Panics
///
/// Panics if a case file is malformed.
pub(super) fn all() -> Vec<Case> {
    let read = |(file, text): &(&'static str, &str)| {
        let cases: Vec<Case> =
            serde_json::from_str(text).unwrap_or_else(|error| panic!("conformance/{file}.json: {error}"));
        cases.into_iter().map(|case| Case { file, ..case }).collect::<Vec<_>>()
    };
    FILES.iter().flat_map(read).collect()
}

/// Returns whether `line` matches `pattern`, in which `*` matches any text.
pub(super) fn matches(pattern: &str, line: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == line };
    let Some(mut remaining) = line.strip_prefix(start) else { return false };
    let parts: Vec<&str> = rest.split('*').collect();
    let Some((end, middle)) = parts.split_last() else { return true };
    for part in middle {
        let Some(offset) = remaining.find(part) else { return false };
        remaining = &remaining[offset + part.len()..];
    }
    remaining.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_files_parse_and_names_are_unique() {
        let mut names: Vec<String> = all().iter().map(Case::name).collect();
        names.sort();
        let count = names.len();
        names.dedup();
        assert_eq!(names.len(), count);
    }

    #[test]
    fn wildcard_matches_any_text() {
        for (pattern, line, expected) in [
            ("a", "a", true),
            ("a", "ab", false),
            ("a*", "ab", true),
            ("*size=8*", "rw,size=8192k", true),
            ("a*c*e", "abcde", true),
            ("a*e*c", "abcde", false),
            ("*", "", true),
        ] {
            assert_eq!(matches(pattern, line), expected, "{pattern} {line}");
        }
    }
}
