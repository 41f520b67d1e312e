//! Forbids sleeps in tests, which must wait for a condition instead. A short sleep makes a test flaky and a
//! long one makes it slow.

use super::size::test_lines;
use super::source_file::SourceFile;
use crate::Finding;

/// Comment marker for the only permitted kind of sleep: the interval of a polling loop.
pub const MARK: &str = "polls:";

const SLEEPS: [&str; 2] = ["sleep(", "sleep_until("];

/// Reports sleeps in tests and in the chaos test harness, except those preceded by a comment containing
/// [`MARK`].
#[must_use]
pub fn check(file: &SourceFile) -> Vec<Finding> {
    if !file.is_rust() {
        return Vec::new();
    }
    let is_harness = file.path.starts_with("chaos-tests/");
    let lines: Vec<&str> = file.text.lines().collect();
    let sleeps = (0..).zip(test_lines(file)).filter(|(position, is_test)| {
        (*is_test || is_harness) && lines.get(*position).is_some_and(|line| calls_sleep(line))
    });
    let message = "sleep in test code: wait for a condition instead, or put `// polls: WHAT` above the sleep of a \
     polling loop";
    sleeps
        .filter(|(position, _)| !is_marked(&lines, *position))
        .map(|(position, _)| Finding::new(&file.path, position + 1, message))
        .collect()
}

fn calls_sleep(line: &str) -> bool {
    let line = line.trim_start();
    if line.starts_with("//") || line.contains("fn sleep") {
        return false;
    }
    let is_call = |position: usize| {
        let before = line.get(..position).and_then(|before| before.chars().next_back());
        !before.is_some_and(|before| before.is_alphanumeric() || "_.\"'`".contains(before))
    };
    SLEEPS.iter().any(|sleep| line.match_indices(sleep).any(|(position, _)| is_call(position)))
}

/// Returns whether the comment block directly above the line contains the marker.
fn is_marked(lines: &[&str], position: usize) -> bool {
    lines
        .iter()
        .take(position)
        .rev()
        .take_while(|line| line.trim_start().starts_with("//"))
        .any(|line| line.contains(MARK))
}
